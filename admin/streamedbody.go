package admin

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

var errUploadTooLarge = fmt.Errorf("%w: an update file has at most %d MiB", api.ErrTooLarge, api.UpdateBytesMax>>20)

// streamedBody is a request body that is too large for the memory. It limits the size, and the time
// without progress. Another goroutine than the handler's may read it.
type streamedBody struct {
	control *http.ResponseController
	body    io.Reader

	mu     sync.Mutex
	closed bool
	failed error
}

// streamBody replaces the body of r by a streamedBody. Call done before the handler returns.
func streamBody(w http.ResponseWriter, r *http.Request) (done func(), _ error) {
	if r.ContentLength > api.UpdateBytesMax {
		return nil, errUploadTooLarge
	}
	b := &streamedBody{control: http.NewResponseController(w), body: http.MaxBytesReader(w, r.Body, api.UpdateBytesMax)}
	r.Body = b
	return func() { _ = b.Close() }, nil
}

// Read implements io.Reader.
func (b *streamedBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.closed {
		return 0, http.ErrBodyReadAfterClose
	}

	_ = b.control.SetReadDeadline(time.Now().Add(bodyTimeout)) // a test recorder does not support deadlines

	n, err := b.body.Read(p)
	switch {
	case err == nil, errors.Is(err, io.EOF):
		_ = b.control.SetReadDeadline(time.Time{})
	case errors.As(err, new(*http.MaxBytesError)):
		b.failed = errUploadTooLarge
	default:
		b.failed = fmt.Errorf("%w: the upload was cut off: %w", api.ErrInvalid, err)
	}

	return n, err
}

// Close waits for a Read in progress, and returns the reason why the upload has failed, if it has.
func (b *streamedBody) Close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	return b.failed
}
