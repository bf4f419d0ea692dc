package seed

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weirstor/weir/appliance/transfer/importer"
)

const (
	retryAfter  = 10 * time.Second // an image that has failed is left alone for this long
	readTimeout = time.Minute
	closeWait   = time.Second
	readsMax    = 8 // at the same time
)

var (
	errClosed = errors.New("the seed was removed")
	errStuck  = errors.New("its disk does not answer")
)

// image opens a carried image on demand. A disk that hangs must not stop replication, so all I/O
// runs in goroutines that the callers can abandon. It is safe for concurrent use.
type image struct {
	open   func(context.Context) (importer.Source, error)
	report func(error) // gets the first failure after a success

	mu       sync.Mutex
	current  *handle // the latest, which may have ended
	lastUse  time.Time
	failure  error // nil after a successful read
	failedAt time.Time
	closed   bool
}

// handle is one opening of an image.
type handle struct {
	ctx     context.Context
	end     context.CancelCauseFunc
	opened  chan struct{} // source is set
	done    chan struct{} // source is closed, or could not be opened
	source  importer.Source
	reading *semaphore.Weighted // each read holds one unit, which keeps source open
}

// acquire returns the open image, or waits for it until ctx ends.
func (m *image) acquire(ctx context.Context) (*handle, error) {
	h, err := m.begin()
	if err != nil {
		return nil, err
	}
	select {
	case <-h.opened:
	case <-h.ctx.Done():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return h, context.Cause(h.ctx)
}

// begin returns the current handle. It starts a new one once the previous one is done, so a disk
// that hangs collects no goroutines.
func (m *image) begin() (*handle, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	m.lastUse = time.Now()

	switch {
	case m.closed:
		return nil, errClosed
	case m.current == nil, isClosed(m.current.done) && time.Since(m.failedAt) >= retryAfter:
		h := &handle{opened: make(chan struct{}), done: make(chan struct{}), reading: semaphore.NewWeighted(readsMax)}
		h.ctx, h.end = context.WithCancelCause(context.Background())
		m.current = h
		go m.serve(h)
	}

	return m.current, nil
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// serve keeps the image open until h ends.
func (m *image) serve(h *handle) {
	defer close(h.done)
	limit := time.AfterFunc(5*readTimeout, func() { m.fail(h, errStuck) }) // opening reads all metadata of the image
	source, err := m.open(h.ctx)
	if limit.Stop(); err != nil {
		m.fail(h, err)
		return
	}

	h.source = source
	close(h.opened)
	<-h.ctx.Done()
	_ = h.reading.Acquire(context.Background(), readsMax) // cannot fail
	_ = source.Close()                                    // nothing was written
}

// fail ends h with an error, unless it has already ended.
func (m *image) fail(h *handle, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if h.ctx.Err() != nil {
		return
	}
	if m.failure == nil {
		m.report(err)
	}
	m.failure, m.failedAt = err, time.Now()
	h.end(err)
}

// readAt fills p, with zeroes beyond the end of the image. An error from check counts as a failure
// of the image.
func (m *image) readAt(ctx context.Context, p []byte, off int64, check func([]byte) error) error {
	h, err := m.acquire(ctx)
	if err != nil {
		return err
	}

	data, read := make([]byte, len(p)), make(chan struct{})
	go func() {
		defer time.AfterFunc(readTimeout, func() { m.fail(h, errStuck) }).Stop()
		err := h.readAt(data, off)
		if err == nil {
			err = check(data)
		}
		if err != nil {
			m.fail(h, err)
			return
		}
		close(read)
	}()

	select {
	case <-read:
	case <-h.ctx.Done():
		return context.Cause(h.ctx)
	case <-ctx.Done():
		return ctx.Err()
	}

	copy(p, data)
	m.mu.Lock()
	defer m.mu.Unlock()

	if h.ctx.Err() == nil {
		m.failure = nil
	}
	return nil
}

func (h *handle) readAt(p []byte, off int64) error {
	const step = 1 << 20 // as in an import
	if err := h.reading.Acquire(h.ctx, 1); err != nil {
		return err
	}
	defer h.reading.Release(1)

	end := min(int64(len(p)), h.source.Size()-off)
	for at := int64(0); at < end && h.ctx.Err() == nil; at += step {
		if err := h.source.ReadAt(p[at:min(end, at+step)], off+at); err != nil {
			return err
		}
	}

	return h.ctx.Err()
}

func (m *image) problem() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.failure
}

// closeIfIdle closes the image until its next use, if it has not been used for a time.
func (m *image) closeIfIdle(idle time.Duration) {
	m.mu.Lock()
	h := m.current
	unused := h != nil && h.ctx.Err() == nil && time.Since(m.lastUse) >= idle
	m.mu.Unlock()

	if !unused {
		return
	}

	h.end(nil)
	select {
	case <-h.done:
	case <-time.After(closeWait):
	}
}

// close closes the image for good.
func (m *image) close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.closeIfIdle(0)
}
