package client

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// An admin port with TLS that is called without TLS, or without trust in its certificate, gets
// advice.
func TestAdviceForTLS(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	s := httptest.NewTLSServer(http.NotFoundHandler())
	defer s.Close()

	for _, address := range []string{s.URL, s.Listener.Addr().String()} {
		c, err := New(Options{Address: address})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Status(t.Context()); err == nil || !strings.Contains(api.ProblemOf(err).Action, "--fingerprint") {
			t.Errorf("%s: %v", address, err)
		}
	}
}
