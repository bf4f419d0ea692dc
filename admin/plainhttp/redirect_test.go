package plainhttp

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRedirect(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "over TLS: "+r.URL.RequestURI())
	}))

	server.Listener = Redirect(server.Listener)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()

	plain := "http://" + server.Listener.Addr().String()
	for _, c := range []struct{ method, url, want string }{
		{http.MethodGet, server.URL + "/api/v1/status", "over TLS: /api/v1/status"},
		{http.MethodGet, plain, "over TLS: /"},
		{http.MethodGet, plain + "/groups/a%2Fb?token=x", "over TLS: /groups/a%2Fb?token=x"},
		{http.MethodGet, plain + "/api/v1/status", "HTTP request to an HTTPS server"},
		{http.MethodPost, plain + "/login", "HTTP request to an HTTPS server"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), c.method, c.url, nil)
		if err != nil {
			t.Fatal(err)
		}

		reply, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}

		body, _ := io.ReadAll(reply.Body)
		reply.Body.Close()
		if !strings.Contains(string(body), c.want) {
			t.Errorf("%s %s: got %q, want %q", c.method, c.url, body, c.want)
		}
	}
}
