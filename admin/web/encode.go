package web

import (
	"compress/gzip"
	"io"
	"net/http"
	"strings"
)

// encoder writes a response, compressed if the client accepts that (RFC 9110, section 12.5.3).
type encoder struct {
	http.ResponseWriter
	zip *gzip.Writer // nil without compression
}

func compress(w http.ResponseWriter, r *http.Request) *encoder {
	w.Header().Add("Vary", "Accept-Encoding")
	if !takesGzip(r) {
		return &encoder{ResponseWriter: w}
	}
	w.Header().Set("Content-Encoding", "gzip")
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	return &encoder{w, z}
}

func (e *encoder) Write(p []byte) (int, error) {
	var w io.Writer = e.ResponseWriter
	if e.zip != nil {
		w = e.zip
	}
	return w.Write(p)
}

// Flush brings what was written into the connection's buffer.
func (e *encoder) Flush() error {
	if e.zip == nil {
		return nil
	}
	return e.zip.Flush()
}

// Close finishes the compressed stream. The connection stays open.
func (e *encoder) Close() error {
	if e.zip == nil {
		return nil
	}
	return e.zip.Close()
}

func takesGzip(r *http.Request) bool {
	for _, part := range strings.Split(r.Header.Get("Accept-Encoding"), ",") {
		name, q, _ := strings.Cut(strings.TrimSpace(part), ";")
		if strings.EqualFold(name, "gzip") && strings.ReplaceAll(q, " ", "") != "q=0" {
			return true
		}
	}
	return false
}
