package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// errStalled says that a call was given up because nothing moved.
var errStalled = errors.New("nothing was sent or received")

// movedKey finds in the context of a call the function that hears of its progress.
type movedKey struct{}

// whileMoving makes a call, and ends it when no byte has passed for so long. How long it takes in all is the line's matter.
func whileMoving[T any](ctx context.Context, limit time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(limit, func() { cancel(errStalled) })
	defer timer.Stop()
	got, err := call(context.WithValue(ctx, movedKey{}, func() { timer.Reset(limit) }))
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		err = fmt.Errorf("%w for %v: %w", errStalled, limit, context.DeadlineExceeded)
	}
	return got, err
}

// watchedTransport tells whileMoving of the bytes of requests and answers.
type watchedTransport struct{ next http.RoundTripper }

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	moved, ok := r.Context().Value(movedKey{}).(func())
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
	moved func()
}

func (b watchedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.moved()
	}
	return n, err
}
