package testenv

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httputil"
)

// Buffered returns a handler that reads the whole body of a request before the proxy forwards it.
// Go's server closes the body when the response begins. A proxy that has not reached the end of the
// body by then would cut the response off.
func Buffered(proxy *httputil.ReverseProxy) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		buffered := r.Clone(r.Context())
		buffered.Body = io.NopCloser(bytes.NewReader(body))
		proxy.ServeHTTP(w, buffered)
	})
}
