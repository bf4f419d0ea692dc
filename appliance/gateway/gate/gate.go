package gate

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
)

// Op is one operation.
type Op struct {
	Kind    Kind
	Subject string // the name of the volume, for an operation on one volume; otherwise as its Kind says
	Target  string // the destination group of a move, or the name of a VM or machine
	Advice  string // replaces the advice of the row, if the commands depend on the operation's record
	Cause   string // why the operation does not proceed, if that is known
}

// blockedBy reports whether op must not start while other is in progress.
func (op Op) blockedBy(other Op) bool {
	r := &table[op.Kind]
	return other.Kind == DeleteGroup || other.Kind == DropGroup || other.Kind == DropRetired || slices.Contains(r.blockedBy, other.Kind) ||
		op.Subject == other.Subject && slices.Contains(r.blockedBySame, other.Kind)
}

// Describe says that op is in progress in the named group, and how to wait for it, finish it or
// cancel it.
func (op Op) Describe(group string) (state, advice string) {
	r, fill := &table[op.Kind], strings.NewReplacer("{group}", group, "{subject}", op.Subject, "{target}", op.Target)
	state = fill.Replace(r.state)
	if op.Cause != "" {
		state += "; it is held up: " + op.Cause
	}
	return state, cmp.Or(op.Advice, fill.Replace(r.advice))
}

// Refusal returns the error for a request that op, which is in progress in the named group, is in
// the way of. It wraps api.ErrConflict, and its advice says how to wait for op or cancel it.
func (op Op) Refusal(group string) error {
	state, advice := op.Describe(group)
	return api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, state), "%s", advice)
}

// Gate admits the operations of one group. It is safe for concurrent use.
type Gate struct {
	group    string
	stopping sync.WaitGroup // the running operations that Close waits for

	mu      sync.Mutex
	running []*claim
	watched []source
	closed  bool
}

// claim is an operation between Begin and its end.
type claim struct {
	op         Op
	cancel     context.CancelCauseFunc
	unattended func() bool // see noreturn.Unattended
	ended      chan struct{}
}

// source reports operations from stored state.
type source struct {
	unfinished func() []Op
	shown      bool // InProgress may call it
}

// New returns an open gate. The group's name appears in refusals.
func New(group string) *Gate { return &Gate{group: group} }

// Watch adds a source of operations that are in progress according to stored state. Such state must
// be set while the operation that causes it is still running, so that there is no moment at which
// neither is visible. unfinished is called without the gate's lock.
func (g *Gate) Watch(unfinished func() []Op) { g.watch(source{unfinished: unfinished}) }

// WatchAndShow is like Watch, and InProgress reports the operations too. unfinished must take no
// lock that is held during a write, because the status must answer while a pair is on hold.
func (g *Gate) WatchAndShow(unfinished func() []Op) {
	g.watch(source{unfinished: unfinished, shown: true})
}

func (g *Gate) watch(s source) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watched = append(g.watched, s)
}

// Begin starts op, or refuses it with api.ErrConflict if the conflict table says so, or with
// api.ErrUnavailable after Close. The caller runs the operation under the returned context, and
// calls end exactly once.
func (g *Gate) Begin(ctx context.Context, op Op) (_ context.Context, end func(), err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	c := &claim{
		op:         op,
		cancel:     cancel,
		unattended: func() bool { return noreturn.Unattended(ctx) },
		ended:      make(chan struct{}),
	}

	if err := g.add(c); err != nil {
		cancel(nil)
		return nil, nil, err
	}

	// Stored state is read after the claim is visible, so an operation that conflicts with op
	// cannot set it unnoticed.
	if err := g.checkStored(op); err != nil {
		g.remove(c)
		return nil, nil, err
	}

	return ctx, func() { g.remove(c) }, nil
}

// supersedeAfter is how long an unattended operation may continue while a request waits for it.
const supersedeAfter = 10 * time.Second

var errSuperseded = fmt.Errorf("%w: a later request has taken its place", api.ErrConflict)

// Supersede waits until an operation with the kind and subject of op has ended, if it is past its
// point of no return and has lost its caller. It reports whether there was one.
//
// Such an operation may be stuck, for example on a failed disk, and no operator could interrupt it.
// After supersedeAfter, it is therefore canceled, and the request of ctx inherits the duty to
// finish.
func (g *Gate) Supersede(ctx context.Context, op Op) (found bool, _ error) {
	c := g.findClaim(func(c *claim) bool { return c.op.Kind == op.Kind && c.op.Subject == op.Subject && c.unattended() })
	if c == nil {
		return false, nil
	}

	patience := time.NewTimer(supersedeAfter)
	defer patience.Stop()

	for {
		select {
		case <-c.ended:
			return true, nil
		case <-ctx.Done():
			return true, ctx.Err()
		case <-patience.C:
			if err := noreturn.Pass(ctx); err != nil {
				return true, err
			}
			c.cancel(errSuperseded)
		}
	}
}

// Check returns the error that Begin would return now, without starting op.
func (g *Gate) Check(op Op) error {
	g.mu.Lock()
	err := g.checkRunningLocked(op)
	g.mu.Unlock()
	if err != nil {
		return err
	}
	return g.checkStored(op)
}

func (g *Gate) add(c *claim) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.checkRunningLocked(c.op); err != nil {
		return err
	}
	g.running = append(g.running, c)
	if table[c.op.Kind].stopOnClose {
		g.stopping.Add(1)
	}
	return nil
}

func (g *Gate) remove(c *claim) {
	c.cancel(nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = slices.DeleteFunc(g.running, func(x *claim) bool { return x == c })
	close(c.ended)
	if table[c.op.Kind].stopOnClose {
		g.stopping.Done()
	}
}

func (g *Gate) checkRunningLocked(op Op) error {
	if g.closed {
		return g.closedError()
	}
	for _, c := range g.running {
		if op.blockedBy(c.op) {
			return c.op.Refusal(g.group)
		}
	}
	return nil
}

func (g *Gate) checkStored(op Op) error {
	if other, found := g.findStored(op.blockedBy, false); found {
		return other.Refusal(g.group)
	}
	return nil
}

func (g *Gate) findStored(match func(Op) bool, shownOnly bool) (Op, bool) {
	g.mu.Lock()
	watched := g.watched
	g.mu.Unlock()

	for _, s := range watched {
		if shownOnly && !s.shown {
			continue
		}
		for _, op := range s.unfinished() {
			if match(op) {
				return op, true
			}
		}
	}

	return Op{}, false
}

func (g *Gate) closedError() error {
	return fmt.Errorf("%w: group %s is being closed", api.ErrUnavailable, g.group)
}

// Running returns a running operation that has the subject and one of the kinds. It does not look
// at stored state.
func (g *Gate) Running(subject string, kinds ...Kind) (Op, bool) {
	return g.findRunning(func(op Op) bool { return op.Subject == subject && slices.Contains(kinds, op.Kind) })
}

// InProgress returns an operation of one of the kinds. It prefers a running one to one that a
// source of WatchAndShow reports.
func (g *Gate) InProgress(kinds ...Kind) (Op, bool) {
	match := func(op Op) bool { return slices.Contains(kinds, op.Kind) }
	if op, found := g.findRunning(match); found {
		return op, true
	}
	return g.findStored(match, true)
}

func (g *Gate) findRunning(match func(Op) bool) (Op, bool) {
	if c := g.findClaim(func(c *claim) bool { return match(c.op) }); c != nil {
		return c.op, true
	}
	return Op{}, false
}

func (g *Gate) findClaim(match func(*claim) bool) *claim {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i := slices.IndexFunc(g.running, match); i >= 0 {
		return g.running[i]
	}
	return nil
}

// Close refuses all further operations, cancels the running ones whose row says stopOnClose, and
// waits until those have ended. It may be called more than once.
func (g *Gate) Close() {
	g.mu.Lock()
	g.closed = true
	for _, c := range g.running {
		if table[c.op.Kind].stopOnClose {
			c.cancel(g.closedError())
		}
	}
	g.mu.Unlock()
	g.stopping.Wait()
}
