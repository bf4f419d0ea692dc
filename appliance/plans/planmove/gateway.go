package planmove

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// The intervals between two exchanges. A new stage is reported at once.
const (
	pollActive   = time.Second
	pollDowntime = 200 * time.Millisecond
)

// ErrLeftStopped marks the error of a cutover whose rollback has failed.
var ErrLeftStopped = errors.New("its applications may still be stopped")

var (
	errWithdrawn   = errors.New("the node has withdrawn the cutover")
	errUnreachable = errors.New("the provider cluster has not answered during the cutover")
)

// Cutover is the link between the cutover of one group and the node. It is safe for concurrent use.
type Cutover struct {
	Group string // UUID
	// Interrupted means that an earlier call of Participate has begun this cutover, so the node's
	// record of it may be outdated.
	Interrupted bool
	// Serve means that another gateway will serve the volumes under the same identities, so they
	// must be closed to hosts before the cutover ends.
	Serve bool

	cancel context.CancelCauseFunc
	wake   chan<- struct{}

	mu      sync.Mutex
	changed *sync.Cond
	update  Update
	until   Stage
	refusal error
}

// Reach reports a stage, and returns when the cutover may continue to the next one. After an error,
// it must be rolled back.
func (c *Cutover) Reach(stage Stage, disks []string) error {
	c.report(Update{Stage: stage, Disks: disks})
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.until <= stage && c.refusal == nil {
		c.changed.Wait()
	}
	return c.refusal
}

func (c *Cutover) report(u Update) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.update = u
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *Cutover) state() Update {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.update
}

// allow applies an order. The stage Requested rolls the cutover back with cause, unless its fence
// has been allowed.
func (c *Cutover) allow(until Stage, cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if until == Requested && c.until < Ended && c.refusal == nil {
		c.refusal = cause
		c.cancel(cause)
	}
	c.until = max(c.until, until)
	c.changed.Broadcast()
}

func (c *Cutover) end(err error) {
	u := Update{Stage: Ended, LeftStopped: errors.Is(err, ErrLeftStopped)}
	if err != nil {
		p := api.ProblemOf(err)
		u.Error = strings.TrimRight(shell.Append(p.Cause(), p.Action), "; \n")
	}
	c.report(u)
}

// Participate calls run concurrently for each cutover that a move orders from this gateway. It
// returns when all have returned, and the node has their results or is unreachable.
func Participate(ctx context.Context, exchange func(context.Context, Report) (Orders, error), run func(context.Context, *Cutover) error) {
	first, err := exchange(ctx, Report{})
	if err != nil { // the move is announced again
		return
	}

	var work sync.WaitGroup
	defer work.Wait()

	var all []*Cutover
	wake := make(chan struct{}, 1)
	for group, o := range first.Groups {
		running, cancel := context.WithCancelCause(ctx)
		c := &Cutover{
			Group:       group,
			Interrupted: o.Recorded > Requested,
			Serve:       o.Serve,
			cancel:      cancel,
			wake:        wake,
			update:      Update{Stage: Accepted},
		}

		c.changed, all = sync.NewCond(&c.mu), append(all, c)
		work.Go(func() {
			defer cancel(nil)
			c.end(run(running, c))
		})
	}

	cause := relay(ctx, exchange, first.Attempt, all, wake)
	for _, c := range all {
		c.allow(Requested, cause)
	}
}

// relay exchanges reports for orders until there are none, and returns why any remaining cutover
// must be rolled back.
func relay(ctx context.Context, exchange func(context.Context, Report) (Orders, error), attempt string, all []*Cutover, wake <-chan struct{}) error {
	for answered := time.Now(); time.Since(answered) < patience; {
		report, interval := Report{Attempt: attempt, Groups: map[string]Update{}}, pollDowntime
		for _, c := range all {
			if report.Groups[c.Group] = c.state(); report.Groups[c.Group].Stage < Drained {
				interval = pollActive
			}
		}

		if orders, err := exchange(ctx, report); err == nil {
			if answered = time.Now(); orders.Attempt != attempt || len(orders.Groups) == 0 {
				return errWithdrawn
			}
			for _, c := range all {
				c.allow(orders.Groups[c.Group].Until, errWithdrawn)
			}
		}

		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-wake:
		case <-time.After(interval):
		}
	}

	return errUnreachable
}
