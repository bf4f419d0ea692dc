package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// errStalled means that a call was canceled because it made no progress.
var errStalled = errors.New("nothing was sent or received")

// progressKey is the context key for the function that is called whenever a call makes progress.
type progressKey struct{}

// withStallTimeout runs call, and cancels it if no bytes are transferred for the duration limit. The total time is not
// limited, because it depends on the speed of the link.
func withStallTimeout[T any](ctx context.Context, limit time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(limit, func() { cancel(errStalled) })
	defer timer.Stop()
	got, err := call(context.WithValue(ctx, progressKey{}, func() { timer.Reset(limit) }))
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		err = fmt.Errorf("%w for %v: %w", errStalled, limit, context.DeadlineExceeded)
	}
	return got, err
}

// watchedTransport reports the progress of requests and responses to withStallTimeout.
type watchedTransport struct{ next http.RoundTripper }

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	moved, ok := r.Context().Value(progressKey{}).(func())
	if !ok {
		return t.next.RoundTrip(r)
	}
	if r.Body != nil && r.Body != http.NoBody {
		r = r.Clone(r.Context())
		r.Body = watchedBody{r.Body, moved}
	}
	answer, err := t.next.RoundTrip(r)
	if err == nil {
		moved()
		answer.Body = watchedBody{answer.Body, moved}
	}
	return answer, err
}

type watchedBody struct {
	io.ReadCloser
	progress func()
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.progress()
	}
	return n, err
}
