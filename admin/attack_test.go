package admin

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// serveItself serves with the server's own limits, which the usual test server lacks.
func serveItself(t *testing.T) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return serveOn(t, l)
}

func serveOn(t *testing.T, l net.Listener) (addr string) {
	t.Helper()
	s, err := New(Options{
		Backend:  backendOf(newFake()),
		EventLog: NewEventLog(),
		Logger:   slog.New(slog.DiscardHandler),
		Gate:     testGate(t),
		Dir:      t.TempDir(),
		Loopback: true,
	})
	if err != nil {
		t.Fatal(err)
	}

	s.Serve(l)

	t.Cleanup(func() {
		http.DefaultClient.CloseIdleConnections()
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return l.Addr().String()
}

// raw sends text verbatim and returns the response status, or 0 if the connection closes without a
// response.
func raw(t *testing.T, addr, text string) (status int, header http.Header) {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	if err := c.SetDeadline(time.Now().Add(2 * time.Minute)); err != nil {
		t.Fatal(err)
	}

	go func() { _, _ = io.WriteString(c, text) }() // the server may answer before it has read everything
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return 0, nil
	}
	defer resp.Body.Close()
	return resp.StatusCode, resp.Header
}

// Every hostile request is rejected, and none stops the server.
func TestHostileRequests(t *testing.T) {
	addr := serveItself(t)
	token := "Authorization: Bearer " + testToken + "\r\n"
	for name, tc := range map[string]struct {
		text string
		want int
	}{
		"rebound name":           {"GET /api/v1/status HTTP/1.1\r\nHost: evil.example\r\n" + token + "\r\n", 400},
		"rebound name and port":  {"GET /metrics HTTP/1.1\r\nHost: evil.example:8480\r\n\r\n", 400},
		"address in a name":      {"GET /metrics HTTP/1.1\r\nHost: 127.0.0.1.evil.example\r\n\r\n", 400},
		"no host":                {"GET /metrics HTTP/1.0\r\n\r\n", 400},
		"two hosts":              {"GET /metrics HTTP/1.1\r\nHost: " + addr + "\r\nHost: evil.example\r\n\r\n", 400},
		"absolute URL":           {"GET http://evil.example/metrics HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 400},
		"two lengths":            {"POST /api/v1/volumes HTTP/1.1\r\nHost: " + addr + "\r\n" + token + "Content-Length: 2\r\nContent-Length: 3\r\n\r\n{}", 400},
		"length and chunks":      {"POST /api/v1/verify HTTP/1.1\r\nHost: " + addr + "\r\nContent-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 401},
		"header too long":        {"GET /metrics HTTP/1.1\r\nHost: " + addr + "\r\nX: " + strings.Repeat("x", 1<<20) + "\r\n\r\n", 431},
		"body too long":          {"POST /api/v1/volumes HTTP/1.1\r\nHost: " + addr + "\r\n" + token + "Content-Length: 99999999\r\n\r\n" + strings.Repeat("x", bodyBytesMax+1), 413},
		"stranger's long body":   {"POST /login HTTP/1.1\r\nHost: " + addr + "\r\nContent-Length: 99999999\r\n\r\n" + strings.Repeat("x", anonymousBytesMax+1), 413},
		"body without leave":     {"POST /api/v1/volumes HTTP/1.1\r\nHost: " + addr + "\r\nContent-Length: 99999999\r\n\r\n", 401},
		"path beside assets":     {"GET /assets/../api/v1/status HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 404},
		"path beside the login":  {"GET /login/%2e%2e/api/v1/status HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 404},
		"two slashes":            {"GET //api/v1/status HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 404},
		"slash in a slash":       {"GET /assets/%2f%2fapi%2fv1%2fstatus HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 404},
		"file of the system":     {"GET /assets/..%2f..%2f..%2fetc%2fpasswd HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 404},
		"line end in a redirect": {"GET /x%0d%0aSet-Cookie:%20a=b HTTP/1.1\r\nHost: " + addr + "\r\nAccept: text/html\r\n\r\n", 303},
		"method of its own":      {"STEAL /api/v1/status HTTP/1.1\r\nHost: " + addr + "\r\n\r\n", 401},
		"method behind a header": {"GET /api/v1/volumes/v HTTP/1.1\r\nHost: " + addr + "\r\nX-HTTP-Method-Override: DELETE\r\n\r\n", 401},
		"who says so itself":     {"GET /api/v1/status HTTP/1.1\r\nHost: " + addr + "\r\nX-Forwarded-For: 127.0.0.1\r\nX-Forwarded-User: admin\r\n\r\n", 401},
	} {
		got, header := raw(t, addr, tc.text)
		if got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
		if header.Get("Set-Cookie") != "" {
			t.Errorf("%s: sets a cookie", name)
		}
	}

	get(t, "http://"+addr+"/api/v1/status")
}

// Clients that send their bodies slowly do not block other requests.
//
//weir:race
func TestSlowBodies(t *testing.T) {
	addr := serveItself(t)
	h := &httptest.Server{URL: "http://" + addr}

	for i := range 50 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprintf(c, "PATCH /api/v1/volumes/v HTTP/1.1\r\nHost: %s\r\nAuthorization: Bearer %s\r\nContent-Length: 100\r\n\r\n{\"size\":%d", addr, testToken, i)
	}

	if resp, text := call(t, h, "POST", "/volumes", `{"name":"v","size":1048576}`); resp.StatusCode != 201 {
		t.Errorf("%d %s", resp.StatusCode, text)
	}
	if resp, text := call(t, h, "PATCH", "/volumes/v", `{"size":2097152}`); resp.StatusCode != 200 {
		t.Errorf("%d %s", resp.StatusCode, text)
	}
}

// An almost correct token is rejected with the same response as any other wrong token.
func TestTokenGuesses(t *testing.T) {
	s, h := start(t, newFake(), true)
	tok, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: "ci", Role: "admin"})
	if err != nil {
		t.Fatal(err)
	}

	answers := map[string]bool{}
	for _, guess := range []string{"", " ", "x", tok.Secret[:len(tok.Secret)-1], tok.Secret + "A", "weir_" + strings.Repeat("A", 26), strings.Repeat("x", 30_000)} {
		for _, scheme := range []string{"Bearer ", "Basic ", "bearer\t", ""} {
			if strings.TrimSpace(scheme+guess) == "" {
				continue // a missing token gets a different response
			}
			resp, text := call(t, h, "GET", "/status", "", "Authorization", scheme+guess)
			if resp.StatusCode != 401 {
				t.Errorf("%s%.20q: %d", scheme, guess, resp.StatusCode)
			}
			answers[text] = true
		}
	}

	if len(answers) != 1 {
		t.Errorf("%d different answers", len(answers))
	}
	if resp, _ := call(t, h, "GET", "/me", "", "Authorization", "bearer "+tok.Secret); resp.StatusCode != 200 {
		t.Errorf("the token: %d", resp.StatusCode)
	}
}
