package bucket_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/replicate/pack"
)

// Calls to an S3 server that never responds can be cancelled.
func TestSilentServer(t *testing.T) {
	asked, end := make(chan struct{}, 16), make(chan struct{})
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		asked <- struct{}{}
		<-end
	}))
	defer s.Close()
	defer close(end)

	b := open(t, client(t, s.URL+"/"+buckettest.Name, buckettest.SecretKey), nil)
	for name, call := range map[string]func(context.Context) error{
		"put":    func(ctx context.Context) error { _, err := b.Put(ctx, []byte("x")); return err },
		"fetch":  func(ctx context.Context) error { _, err := b.Fetch(ctx, pack.Sum(nil), 0, 1); return err },
		"stat":   func(ctx context.Context) error { _, err := b.Stat(ctx, pack.Sum(nil)); return err },
		"delete": func(ctx context.Context) error { return b.Delete(ctx, pack.Sum(nil)) },
	} {
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- call(ctx) }()
		<-asked
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
