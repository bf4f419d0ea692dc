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

// Spent is what a provider did with the time between a request and its answer. What of the caller's time is neither went
// to the link, and to queues before it. A provider that does not tell leaves both zero.
type Spent struct {
	Disk   time.Duration // the provider's own disk, or that of the replica that was waited for
	Quorum time.Duration // other replicas, and those that had to agree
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

// SetSpent tells the caller of a handler what became of its time. Without a caller it does nothing.
func SetSpent(ctx context.Context, s Spent) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(spentKey, s.String())) // only fails outside of a handler
}

// SpentOf reads a trailer; zero when it tells nothing that can be read.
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

// Account sums up what providers did with the time of calls. Safe for concurrent use.
type Account struct {
	mu    sync.Mutex
	spent Spent
}

// Add adds to the account.
func (a *Account) Add(s Spent) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spent.Add(s)
}

// Sum returns what is on the account.
func (a *Account) Sum() Spent {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.spent
}

type accountKey struct{}

// WithAccount returns a context whose calls, made through a Client, enter what became of their time into a.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountKey{}, a)
}

func accountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// NoteSpent enters s into the account of ctx, if it has one: for providers that are not at the other end of a Client.
func NoteSpent(ctx context.Context, s Spent) {
	if a := accountOf(ctx); a != nil {
		a.Add(s)
	}
}

// noteRetry enters a round that was answered by nothing but "not enough replicas", and the pause after it.
func (a *Account) noteRetry(err error, took time.Duration) {
	if a != nil && waitsForQuorum(err) {
		a.Add(Spent{Quorum: took})
	}
}

func waitsForQuorum(err error) bool {
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNotIngested)
}
