package client

import (
	"context"
	"sync/atomic"
)

type changeSentKey struct{}

// TrackChanges returns a context that records whether a Client has sent a call that changes
// something, with this context or one that is derived from it.
func TrackChanges(ctx context.Context) context.Context {
	return context.WithValue(ctx, changeSentKey{}, new(atomic.Bool))
}

// ChangeSent reports whether a daemon may have received such a call. It is false for a context that
// does not come from TrackChanges.
func ChangeSent(ctx context.Context) bool {
	sent, ok := ctx.Value(changeSentKey{}).(*atomic.Bool)
	return ok && sent.Load()
}

// recordChange must be called before a change is sent. Nothing is sent once ctx has ended.
func recordChange(ctx context.Context) {
	if sent, ok := ctx.Value(changeSentKey{}).(*atomic.Bool); ok && ctx.Err() == nil {
		sent.Store(true)
	}
}
