package buckettest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"

	"github.com/weirstor/weir/tests/testenv"
)

// Front puts a proxy before the server, on loopback, and returns the address of the bucket through
// it. answer sees each request first, and reports whether it has answered it itself.
func (s *Server) Front(answer func(http.ResponseWriter, *http.Request) bool) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: s.Address})
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !answer(w, r) {
			testenv.Buffered(proxy).ServeHTTP(w, r)
		}
	}))
	s.t.Cleanup(front.Close)
	return front.URL + "/" + Name
}

// Refuse answers with an error as S3 words them.
func Refuse(w http.ResponseWriter, r *http.Request, status int, code string) {
	_, _ = io.Copy(io.Discard, r.Body)
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>%[1]s</Message></Error>", code)
}

// AsB2 is an answer for Front that knows no conditional writes, as Backblaze B2.
func AsB2(w http.ResponseWriter, r *http.Request) bool {
	conditional := r.Method == http.MethodPut && r.Header.Get("If-None-Match") != ""
	if conditional {
		Refuse(w, r, http.StatusNotImplemented, "NotImplemented")
	}
	return conditional
}
