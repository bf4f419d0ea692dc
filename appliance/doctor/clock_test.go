package doctor

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPeerWithAndWithoutTLS(t *testing.T) {
	for _, start := range []func(http.Handler) *httptest.Server{httptest.NewServer, httptest.NewTLSServer} {
		s := start(http.NotFoundHandler())
		var r report
		r.peer(t.Context(), s.Listener.Addr().String())
		if Worst(r.findings) != OK {
			t.Errorf("%s: %+v", s.URL, r.findings)
		}
		s.Close()
	}
}
