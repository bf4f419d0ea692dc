package migrate

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// System does what the steps say. Every method may be called again after it has failed or succeeded, also by a later
// process.
type System interface {
	// Drain returns when so little is left to bring over that writes will wait for a short time only, or when that time does not
	// become shorter. The source works on; nothing has to be undone.
	Drain(ctx context.Context, disks []Disk) error
	Quiesce(ctx context.Context) error
	// Resume undoes Quiesce and Hold: the source works again. It is called without the caller's context.
	Resume() error
	Hold(ctx context.Context) error
	// Commit returns the point that holds everything that was acknowledged at the source, once it is on every disk.
	Commit(ctx context.Context, disks []Disk) (point string, err error)
	Verify(ctx context.Context, disks []Disk, point string) error
	// Fence takes the group away from the source for good.
	Fence(ctx context.Context, id, point string) error
	Promote(ctx context.Context, disks []Disk) error
	// Serve makes the point reachable at the destination of an instant cutover, and notes where in c. What an earlier attempt
	// has served of this point is left as it is, since hosts may have written to it; what it has served of another
	// is replaced.
	Serve(ctx context.Context, c *Clone, point string) error
	// Unserve undoes Serve, and is success when there is nothing to undo. It is called without the caller's context.
	Unserve(c *Clone) error
	Start(ctx context.Context, m *Migration) error
	// Fill returns when the places of c hold everything.
	Fill(ctx context.Context, c *Clone) error
}

// ErrResume says that a cutover was undone but for the source's applications, which may still be at rest.
var ErrResume = errors.New("resuming the source")

// Cutover takes m through its steps; a step that was done beyond the point of no return is not repeated. Before that
// point a failure, or the end of ctx, undoes what was done and leaves the migration following; beyond it the migration
// stays fenced, and Cutover is called again. report is called as each step begins; m is saved before and after each.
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
				err = errors.Join(err, fmt.Errorf("removing what was served: %w", uerr))
			}
		}
	}
	return errors.Join(err, store.Save(m))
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

// step does one step and records what it took.
func (c *cutover) step(ctx context.Context, s Step) error {
	c.report(s)
	r := Record{Step: s, Began: time.Now()}
	switch s { // before it happens
	case Quiesce:
		c.m.State = Cutting // from here on a later process must have the source resume
	case Fence:
		c.m.State = Fenced // from here on it must go on
	}
	if err := c.store.Save(c.m); err != nil {
		return err
	}
	err := c.do(ctx, s)
	r.Seconds, r.Done = time.Since(r.Began).Seconds(), err == nil
	if err != nil {
		r.Error = err.Error()
	}
	c.m.Steps = append(c.m.without(s), r)
	c.m.Downtime = c.downtime()
	return errors.Join(err, c.store.Save(c.m))
}

// without are the records of the other steps.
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

// downtime is the time from the moment at which writes began to wait to the end of the last step that the destination waits
// for.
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
