package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
)

// System performs the steps of a cutover. Every method may be called again after it has failed or
// succeeded, even by a later process.
type System interface {
	// Drain returns when the backlog is small enough to hold writes only briefly, or has stopped
	// shrinking. The source keeps running, so nothing needs to be undone.
	Drain(ctx context.Context, disks []Disk) error
	Quiesce(ctx context.Context) error
	// Resume undoes Quiesce and Hold, so that the source runs again. It takes no context, because
	// it must run even after a cancellation.
	Resume() error
	Hold(ctx context.Context) error
	// Commit waits until every disk has all writes that the source acknowledged, and returns that
	// point.
	Commit(ctx context.Context, disks []Disk) (point string, err error)
	Verify(ctx context.Context, disks []Disk, point string) error
	// Fence permanently takes the group away from the source.
	Fence(ctx context.Context, id, point string) error
	Promote(ctx context.Context, disks []Disk) error
	// Serve exports the point at the destination of an instant cutover, and stores the URIs in c. A
	// clone of the same point from an earlier attempt is kept, because hosts may have written to
	// it. A clone of another point is replaced.
	Serve(ctx context.Context, c *Clone, point string) error
	// Unserve undoes Serve, and succeeds if there is nothing to undo. It takes no context, because
	// it must run even after a cancellation.
	Unserve(c *Clone) error
	Start(ctx context.Context, m *Migration) error
	// Fill waits until the destination paths of c hold all data.
	Fill(ctx context.Context, c *Clone) error
}

// ErrResume means that a cutover was rolled back, but the source's applications may still be
// stopped.
var ErrResume = errors.New("resuming the source")

// Cutover runs the steps of m. Before the point of no return, a failure or the end of ctx rolls the
// cutover back to the state Following. After it, ctx no longer ends with the caller (see package
// noreturn). A failure then leaves the migration Fenced, and the next call runs the remaining
// steps. report is called at the start of each step, and m is saved before and after each.
func Cutover(ctx context.Context, sys System, store Store, m *Migration, report func(Step)) error {
	if !m.Active() {
		return fmt.Errorf("the migration is %s", m.State)
	}
	if m.State != Fenced {
		m.State, m.Steps, m.Point, m.Downtime, m.Error = Following, nil, "", 0, ""
	}

	c := &cutover{System: sys, store: store, m: m, report: report}
	err := c.steps(ctx)
	if err == nil {
		m.State, m.Ended, m.Error = Done, time.Now(), ""
		return store.Save(m)
	}

	m.Error = err.Error()

	if m.State == Cutting {
		m.State = Following
		if rerr := sys.Resume(); rerr != nil {
			err = errors.Join(err, fmt.Errorf("%w: %w", ErrResume, rerr))
		}
		if m.Clone != nil {
			if uerr := sys.Unserve(m.Clone); uerr != nil {
				err = errors.Join(err, fmt.Errorf("removing the clone: %w", uerr))
			}
		}
	}

	saveErr := store.Save(m)
	return errors.Join(err, saveErr)
}

type cutover struct {
	System
	store  Store
	m      *Migration
	report func(Step)
}

func (c *cutover) steps(ctx context.Context) error {
	for _, s := range c.m.steps() {
		if c.m.State == Fenced && c.m.finished(s) {
			continue
		}
		if err := c.step(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s, err)
		}
	}
	return nil
}

// step runs one step and records its duration.
func (c *cutover) step(ctx context.Context, s Step) error {
	c.report(s)
	r := Record{Step: s, Began: time.Now()}

	before := c.m.State
	if s == Fence || before == Fenced {
		if err := noreturn.Pass(ctx); err != nil {
			return err
		}
	}

	switch s { // the state is saved before the step runs
	case Quiesce:
		c.m.State = Cutting // from here on, a later process must resume the source
	case Fence:
		c.m.State = Fenced // from here on, a later process must finish the cutover
	}

	if err := c.store.Save(c.m); err != nil {
		if vfs.IsNoSpace(err) && !errors.Is(err, durable.ErrUnsynced) { // the record is unchanged, so held writes can still be released
			c.m.State = before
		}
		return err
	}

	err := c.do(ctx, s)
	r.Seconds, r.Done = time.Since(r.Began).Seconds(), err == nil
	if err != nil {
		r.Error = err.Error()
	}

	c.m.Steps = append(c.m.without(s), r)
	c.m.Downtime = c.downtime()
	saveErr := c.store.Save(c.m)
	return errors.Join(err, saveErr)
}

// without returns the records of all steps except s.
func (m *Migration) without(s Step) []Record {
	var out []Record
	for _, r := range m.Steps {
		if r.Step != s {
			out = append(out, r)
		}
	}
	return out
}

func (c *cutover) do(ctx context.Context, s Step) (err error) {
	switch s {
	case Drain:
		return c.Drain(ctx, c.m.Disks)
	case Quiesce:
		return c.Quiesce(ctx)
	case Hold:
		return c.Hold(ctx)
	case Commit:
		c.m.Point, err = c.Commit(ctx, c.m.Disks)
		return err
	case Verify:
		return c.Verify(ctx, c.m.Disks, c.m.Point)
	case Fence:
		return c.Fence(ctx, c.m.ID, c.m.Point)
	case Promote:
		return c.Promote(ctx, c.m.Disks)
	case Serve:
		return c.Serve(ctx, c.m.Clone, c.m.Point)
	case Fill:
		return c.Fill(ctx, c.m.Clone)
	}

	return c.Start(ctx, c.m)
}

// downtime returns the seconds from holding writes to the end of the last step that the destination
// waits for.
func (c *cutover) downtime() float64 {
	var held, end time.Time
	for _, r := range c.m.Steps {
		if r.Step == Hold {
			held = r.Began
		}
		if r.Step == Fill {
			break
		}
		end = r.Began.Add(time.Duration(r.Seconds * float64(time.Second)))
	}

	if held.IsZero() {
		return 0
	}
	return end.Sub(held).Seconds()
}
