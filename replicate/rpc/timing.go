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

// ServerTiming is the provider's breakdown of the time between a request and its reply. The rest of
// the time that the caller measured was spent on the link or queued for it. Both fields are zero if
// the provider reports nothing.
type ServerTiming struct {
	Disk   time.Duration // waiting for the node's own disk, or for that of the awaited replica
	Quorum time.Duration // waiting for other replicas and for consensus
}

// Add adds o to s.
func (s *ServerTiming) Add(o ServerTiming) {
	s.Disk += o.Disk
	s.Quorum += o.Quorum
}

// spentKey is the trailer with a ServerTiming: "DISK QUORUM", both whole nanoseconds.
const spentKey = "weir-spent"

func (s ServerTiming) String() string {
	return fmt.Sprintf("%d %d", s.Disk.Nanoseconds(), s.Quorum.Nanoseconds())
}

// SetServerTiming reports s to the caller in the reply's trailer. Outside a handler it does
// nothing.
func SetServerTiming(ctx context.Context, s ServerTiming) {
	_ = grpc.SetTrailer(ctx, metadata.Pairs(spentKey, s.String())) // only fails outside of a handler
}

// ServerTimingOf returns the ServerTiming in a trailer, or zero if it is missing or malformed.
func ServerTimingOf(trailer metadata.MD) ServerTiming {
	v := trailer.Get(spentKey)
	if len(v) != 1 {
		return ServerTiming{}
	}
	var disk, quorum int64
	if n, err := fmt.Sscanf(v[0], "%d %d", &disk, &quorum); err != nil || n != 2 || disk < 0 || quorum < 0 {
		return ServerTiming{}
	}
	return ServerTiming{time.Duration(disk), time.Duration(quorum)}
}

// Account sums the ServerTiming of several calls, and counts their round trips. It is safe for
// concurrent use.
type Account struct {
	mu         sync.Mutex
	spent      ServerTiming
	roundTrips int
}

// RoundTrips returns the length of the longest chain of calls in which each began after the previous
// one had been answered. Concurrent calls therefore count once.
func (a *Account) RoundTrips() int {
	if a == nil {
		return 0
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	return a.roundTrips
}

// noteReply records the reply to a call that began after the given number of round trips.
func (a *Account) noteReply(s ServerTiming, roundTrips int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spent.Add(s)
	a.roundTrips = max(a.roundTrips, roundTrips+1)
}

// Add adds s to the total.
func (a *Account) Add(s ServerTiming) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.spent.Add(s)
}

// Sum returns the total.
func (a *Account) Sum() ServerTiming {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.spent
}

type accountKey struct{}

// WithAccount returns a context that makes Client calls add their ServerTiming to a.
func WithAccount(ctx context.Context, a *Account) context.Context {
	return context.WithValue(ctx, accountKey{}, a)
}

func accountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// RecordServerTiming adds s to the Account of ctx, if there is one. It is for providers that are
// not called through a Client.
func RecordServerTiming(ctx context.Context, s ServerTiming) {
	if a := accountOf(ctx); a != nil {
		a.Add(s)
	}
}

// noteRetry counts a failed round and the pause after it as quorum time, if err means that the
// cluster was waiting for replicas or a leader.
func (a *Account) noteRetry(err error, took time.Duration) {
	if a != nil && waitsForQuorum(err) {
		a.Add(ServerTiming{Quorum: took})
	}
}

func waitsForQuorum(err error) bool {
	return errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNotIngested)
}
