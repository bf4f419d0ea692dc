package replicate

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// askFirstFor is how long all groups ask before they upload, after a node was found full. A refused
// group asks again sooner, which extends the time.
const askFirstFor = 3 * reconnectDelayMax

// fullNodeGuard shares a refusal for lack of space among the groups of a gateway, so that each of
// them need not send a pack to learn of it. Groups may have different replicas, so the guard only
// makes them ask. The zero value is ready to use. It is safe for concurrent use.
type fullNodeGuard struct {
	mu        sync.Mutex
	refusedAt time.Time
	next      context.Context // ends when the next upload is refused; nil: not needed yet
	endNext   context.CancelFunc
}

// spaceQuery asks the provider whether it has a pack, and fails if it would refuse the pack.
type spaceQuery func(context.Context) (stored bool, _ error)

func spaceQueryFor(to Provider, group ident.GroupID, term uint64, p pack.Ref) spaceQuery {
	return func(ctx context.Context) (bool, error) {
		stored, err := to.StoredPacks(ctx, group, term, p)
		return stored == 1, err
	}
}

// check asks before an upload, if resuming is set or a node was full recently. It fails only with a
// refusal, because the upload reports any other lasting error.
//
// A pack counts as stored only if resuming is set. After a repeated rpc.ErrMissing it is not, and
// every pack must be sent again, whatever the nodes answer.
func (g *fullNodeGuard) check(ctx context.Context, resuming bool, ask spaceQuery) (stored bool, _ error) {
	if recently, _ := g.state(); !resuming && !recently {
		return false, nil
	}

	stored, err := ask(ctx)
	if isRefusal(err) {
		g.note(err, false)
		return false, err
	}
	return stored && resuming, nil
}

// upload calls send, which may wait long for the link. If another upload is refused meanwhile, it
// asks, and cancels send if this pack would be refused too.
func (g *fullNodeGuard) upload(ctx context.Context, ask spaceQuery, send func(context.Context) error) error {
	_, refusal := g.state()
	ctx, cancel := context.WithCancelCause(ctx)
	asked := make(chan struct{})
	stop := context.AfterFunc(refusal, func() {
		defer close(asked)
		if _, err := ask(ctx); isRefusal(err) {
			cancel(err)
		}
	})

	err := send(ctx)
	cancel(nil)
	if !stop() {
		<-asked
	}

	if cause := context.Cause(ctx); err != nil && isRefusal(cause) {
		return cause
	}
	g.note(err, true)
	return err
}

// state reports whether a node was full recently, and returns a context that ends when the next
// upload is refused.
func (g *fullNodeGuard) state() (recently bool, refusal context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.next == nil {
		g.next, g.endNext = context.WithCancel(context.Background())
	}
	return time.Since(g.refusedAt) < askFirstFor, g.next
}

// note records the answer to an upload, or to the question before one. A quota or a missing quorum
// concerns only its own group.
func (g *fullNodeGuard) note(err error, uploaded bool) {
	if !errors.Is(err, rpc.ErrFull) {
		return
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	isNews := uploaded || time.Since(g.refusedAt) >= askFirstFor
	g.refusedAt = time.Now()
	if isNews && g.next != nil {
		g.endNext()
		g.next = nil
	}
}

// isRefusal reports whether err means that the provider stores no more data of the group at present.
func isRefusal(err error) bool {
	return errors.Is(err, rpc.ErrFull) || errors.Is(err, rpc.ErrQuota) || errors.Is(err, rpc.ErrNoQuorum)
}

// awaitQuorum waits until enough of the group's replicas are reachable, if the lack of them has
// ended the last session. Until then the group packages nothing, and holds no buffers of the Pool.
func (s *Shipper) awaitQuorum(ctx context.Context, term uint64) error {
	s.mu.Lock()
	refused := s.mu.status.Refused
	s.mu.Unlock()
	if !errors.Is(refused, rpc.ErrNoQuorum) {
		return nil
	}

	// No replica has this pack. The question is not part of an upload, so the client repeats it.
	ask := spaceQueryFor(s.opt.Provider, s.opt.Group.ID(), term, pack.Ref{ID: pack.Sum(nil), Size: 1})
	s.stages.Enter(stages.Quorum)
	if _, err := ask(ctx); err != nil {
		return fmt.Errorf("waiting for the group's replicas: %w", err)
	}

	s.setRefused(nil)
	return nil
}
