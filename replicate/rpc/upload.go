package rpc

import (
	"context"
	"errors"
	"sync/atomic"
)

type uploadKey struct{}

// ForUpload returns a context for the calls that send a pack, or ask whether it would be accepted.
// A Client does not repeat them after ErrNoQuorum, because the node refuses a pack only after it
// has crossed the line. It adds the bytes that it has sent in failed attempts to lost.
func ForUpload(ctx context.Context, lost *atomic.Int64) context.Context {
	return context.WithValue(ctx, uploadKey{}, lost)
}

// shouldRetry reports whether a Client repeats a call that has failed with err.
func shouldRetry(ctx context.Context, err error) bool {
	refusedUpload := ctx.Value(uploadKey{}) != nil && errors.Is(err, ErrNoQuorum)
	return retryable(err) && !refusedUpload
}

// noteLost counts the bytes of a failed attempt, if ctx is from ForUpload.
func noteLost(ctx context.Context, bytes int64) {
	if lost, ok := ctx.Value(uploadKey{}).(*atomic.Int64); ok {
		lost.Add(bytes)
	}
}
