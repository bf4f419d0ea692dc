package testenv

import (
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// WebProxy starts a web proxy that tunnels only to the addresses in routes, and returns its
// HOST:PORT. routes maps the address that a client requests to the one that the proxy dials. login
// is the USER:PASSWORD that clients must present.
func WebProxy(t testing.TB, login string, routes map[string]string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Proxy-Authorization") != "Basic "+base64.StdEncoding.EncodeToString([]byte(login)) {
			w.WriteHeader(http.StatusProxyAuthRequired)
			return
		}

		if r.Method != http.MethodConnect || routes[r.Host] == "" {
			w.WriteHeader(http.StatusForbidden)
			return
		}

		far, err := net.Dial("tcp", routes[r.Host])
		if err != nil {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		defer far.Close()

		near, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer near.Close()

		_, _ = io.WriteString(near, "HTTP/1.1 200 OK\r\n\r\n")
		go func() {
			_, _ = io.Copy(far, near)
			_ = far.Close()
		}()

		_, _ = io.Copy(near, far)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
