package rpc

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// Spent is the provider's breakdown of the time between a request and its reply. The rest of the time that the caller
// measured was spent on the link or queued for it. Both fields are zero if the provider reports nothing.
type Spent struct {
	Disk   time.Duration // waiting for the node's own disk, or for that of the awaited replica
	Quorum time.Duration // waiting for other replicas and for consensus
}

// Add adds o to s.
func (s *Spent) Add(o Spent) {
	s.Disk += o.Disk
	s.Quorum += o.Quorum
}

// spentKey is the trailer with a Spent: "DISK QUORUM", both whole nanoseconds.
const spentKey = "weir-spent"

func (s Spent) String() string {
	return fmt.Sprintf("%d %d", s.Disk.Nanoseconds(), s.Quorum.Nanoseconds())
}

// SetSpent reports s to the caller in the reply's trailer. Outside a handler it does nothing.
func SetSpent(ctx context.Context, s Spent) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(spentKey, s.String())) // only fails outside of a handler
}

// SpentOf returns the Spent in a trailer, or zero if it is missing or malformed.
func SpentOf(trailer metadata.MD) Spent {
	v := trailer.Get(spentKey)
	if len(v) != 1 {
		return Spent{}
	}
	var disk, quorum int64
	if n, err := fmt.Sscanf(v[0], "%d %d", &disk, &quorum); err != nil || n != 2 || disk < 0 || quorum < 0 {
		return Spent{}
	}
	return Spent{time.Duration(disk), time.Duration(quorum)}
}

// Account sums the Spent of several calls. It is safe for concurrent use.
type Account struct {
	mu    sync.Mutex
	spent Spent
}

// Add adds s to the total.
func (a *Account) Add(s Spent) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spent.Add(s)
}

// Sum returns the total.
func (a *Account) Sum() Spent {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.spent
}

type accountKey struct{}

// WithAccount returns a context that makes Client calls add their Spent to a.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountKey{}, a)
}

func accountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// NoteSpent adds s to the Account of ctx, if there is one. It is for providers that are not called through a Client.
func NoteSpent(ctx context.Context, s Spent) {
	if a := accountOf(ctx); a != nil {
		a.Add(s)
	}
}

// noteRetry counts a failed round and the pause after it as quorum time, if err means that the cluster was waiting for
// replicas or a leader.
func (a *Account) noteRetry(err error, took time.Duration) {
	if a != nil && waitsForQuorum(err) {
		a.Add(Spent{Quorum: took})
	}
}

func waitsForQuorum(err error) bool {
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNotIngested)
}
