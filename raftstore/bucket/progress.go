package bucket

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/weirstor/weir/target/stall"
)

// withStallTimeout runs call, and cancels it if no bytes are transferred for the duration limit.
// The total time is not limited, because it depends on the speed of the link.
func withStallTimeout[T any](ctx context.Context, limit time.Duration, call func(context.Context) (T, error)) (T, error) {
	ctx, timer := stall.WithLimit(ctx, limit)
	defer timer.Stop()
	got, err := call(ctx)
	return got, timer.Explain(err)
}

// watchedTransport reports the progress of requests and responses to withStallTimeout.
type watchedTransport struct{ next http.RoundTripper }

func (t watchedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	moved := func() { stall.Progress(ctx) }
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
