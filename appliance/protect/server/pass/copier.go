package pass

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"strconv"
	"time"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/target/backoff"
)

// Tracker is the source of the marks.
type Tracker interface {
	// MissedIssues returns a counter of the writes that may have been issued without a mark.
	MissedIssues() (uint64, error)
	// Audit calls Marks.Invalidate if a write may have completed without a mark since the last
	// call. It fails if the disks no longer match the marks.
	Audit() error
}

// Options configure a Copier.
type Options struct {
	Marks   *marks.Marks
	Tracker Tracker
	Workers int // concurrent reads, and concurrent writes to the copy
	Logger  *slog.Logger

	// Freeze freezes the file systems, and returns after the thaw, which is due when ctx is done or
	// the permitted pause is over. It is nil if no pause is permitted.
	Freeze func(ctx context.Context) error
}

// Copier copies the disks of a server in rounds. It is not safe for concurrent use.
type Copier struct {
	Options
	unread     marks.Bitmap // pending chunks that the current round has yet to read
	ignoreRule bool         // set by the test that shows that the rule is needed
}

// New returns a Copier.
func New(o Options) *Copier {
	return &Copier{Options: o, unread: marks.NewBitmap(o.Marks.Layout.Chunks())}
}

const (
	patience           = 5 * time.Second // for the passes of one attempt
	patienceWithFreeze = time.Second     // for those that precede a freeze
)

var attemptDelays = backoff.Policy{First: 2 * time.Second, Max: 30 * time.Second}

// Copy writes to r until the copy shows one moment, which it returns. If the server is too busy, it
// reports that through r and keeps trying, because a new round would have to send everything again.
// disks are in the order of the layout, and must bypass the page cache. memory is the buffer, which
// holds at least four chunks.
func (c *Copier) Copy(ctx context.Context, r *protect.Round, disks []io.ReaderAt, memory []byte) (moment time.Time, err error) {
	for _, d := range r.Disks {
		c.Sealed(d.Since) // in case the reply to the seal was lost
	}

	c.Marks.Offer(0)
	if err := c.Tracker.Audit(); err != nil {
		return time.Time{}, err
	}

	why, losses := c.Marks.Loss()
	audit := func() error {
		if err := c.Tracker.Audit(); err != nil {
			return err
		}
		if why, now := c.Marks.Loss(); now != losses {
			return fmt.Errorf("change tracking was lost, so the next round compares all disks: %s", why)
		}
		return nil
	}

	for i, d := range r.Disks {
		if !c.Marks.Covers(roundNumber(d.Since)) {
			c.Logger.Info("comparing a whole disk with its copy", "disk", d.Name, "reason", cmp.Or(d.Reason, why.String()))
			if err := d.Compare(ctx, disks[i], why.String()); err != nil {
				return time.Time{}, err
			}
		}
		if err := c.check(ctx, i, d, disks[i], audit); err != nil {
			return time.Time{}, err
		}
	}

	c.unread.Drain()
	c.Marks.Pending.AddTo(c.unread)

	p := &passes{
		Copier:    c,
		round:     r,
		disks:     disks,
		conflicts: map[int64]int{},
		buffer:    buffer{layout: c.Marks.Layout, memory: memory, slots: map[int64]int64{}},
	}

	for delay := time.Duration(0); ; {
		obstacle, err := p.attempt(ctx)
		if err == nil {
			err = p.send(ctx)
		}
		if err == nil {
			err = audit()
		}
		if err != nil {
			return time.Time{}, err
		}
		if r.Waiting(obstacle); obstacle == "" {
			break
		}
		if delay == 0 {
			c.Logger.Warn("no new recovery point; retrying", "reason", obstacle)
		}

		delay = attemptDelays.Next(delay)
		if err := backoff.Sleep(ctx, delay); err != nil {
			return time.Time{}, err
		}
	}

	c.Logger.Debug("the copy is consistent", "round", r.ID, "passes", p.count)
	c.Marks.Offer(roundNumber(r.ID))
	return p.moment, nil
}

// Sealed records that the gateway has sealed a round.
func (c *Copier) Sealed(round string) { c.Marks.Confirm(roundNumber(round)) }

// roundNumber returns 0 for anything but the ID of a round.
func roundNumber(id string) uint64 {
	n, err := strconv.ParseUint(id, 16, 64)
	if err != nil {
		return 0
	}
	return n
}

// attempt makes passes for a limited time. If none was consistent, obstacle explains that to the
// operator.
func (p *passes) attempt(ctx context.Context) (obstacle string, err error) {
	const busy = "the server writes too continuously for a consistent copy"
	if ok, err := p.pass(ctx); ok || err != nil { // it may be long, so it does not count against the patience
		return "", err
	}

	limit := patience
	if p.Freeze != nil {
		limit = patienceWithFreeze
	}

	start := time.Now()
	if ok, err := p.repeat(ctx, func() bool { return time.Since(start) < limit }); ok || err != nil {
		return "", err
	}
	if p.Freeze == nil {
		return busy + "; allow a short freeze of its file systems with the option --max-pause of weir protect server", nil
	}

	// Make space now, so that the passes under the freeze do not wait for the network.
	if len(p.buffer.slots) > p.buffer.capacity()/2 {
		if err := p.send(ctx); err != nil {
			return "", err
		}
	}

	freezing, thaw := context.WithCancel(ctx)
	thawed := make(chan error, 1)
	go func() { thawed <- p.Freeze(freezing) }()
	ok, err := p.repeat(ctx, func() bool { return len(thawed) == 0 })
	thaw()

	switch failure := <-thawed; {
	case ok || err != nil:
		return "", err
	case failure != nil:
		return fmt.Sprintf("%s, and its file systems were not frozen: %v", busy, failure), nil
	}

	return busy + ", even with its file systems frozen; raise --max-pause, and look for programs that write to a raw device", nil
}

// repeat makes passes until one is consistent, or more returns false.
func (p *passes) repeat(ctx context.Context, more func() bool) (consistent bool, err error) {
	for !consistent && err == nil && more() {
		consistent, err = p.pass(ctx)
	}
	return consistent, err
}
