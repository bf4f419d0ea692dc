package admin

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	bodyTimeout  = 30 * time.Second // for the whole body of a request
	writeTimeout = 60 * time.Second // for a client to accept one write
)

// deadlineWriter is a ResponseWriter that sets a deadline of writeTimeout for each write.
type deadlineWriter struct {
	http.ResponseWriter
	control *http.ResponseController
}

// Write implements http.ResponseWriter.
func (p *deadlineWriter) Write(b []byte) (int, error) {
	_ = p.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // a test recorder does not support deadlines
	return p.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController through.
func (p *deadlineWriter) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// readBody reads the whole body up front, with limits on size and time, so that no handler waits
// for a slow client.
func readBody(w http.ResponseWriter, r *http.Request, most int64) error {
	if r.Body == nil || r.Body == http.NoBody || r.ContentLength == 0 {
		return nil
	}

	c := http.NewResponseController(w)
	_ = c.SetReadDeadline(time.Now().Add(bodyTimeout)) // a test recorder does not support deadlines
	b := bytes.NewBuffer(make([]byte, 0, min(max(r.ContentLength, 0), most)+bytes.MinRead))
	_, err := b.ReadFrom(http.MaxBytesReader(w, r.Body, most))
	_ = c.SetReadDeadline(time.Time{})

	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return fmt.Errorf("%w: the body has more than %d bytes", api.ErrTooLarge, large.Limit)
	case err != nil:
		return fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
	}

	r.Body = bufferedBody{b}
	return nil
}

// bufferedBody is a request body that readBody has read into memory.
type bufferedBody struct{ *bytes.Buffer }

func (bufferedBody) Close() error { return nil }

// bodyOf returns the body of a request that has passed the guard.
func bodyOf(r *http.Request) []byte {
	if b, ok := r.Body.(bufferedBody); ok {
		return b.Bytes()
	}
	return nil
}
