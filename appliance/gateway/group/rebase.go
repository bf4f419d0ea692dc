package group

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
)

// Rebase records that RebasedDir is complete, and must replace the group's directory before the
// group opens.
type Rebase struct {
	End  ident.Seq `json:"end,omitempty"` // of the provider's newest point; 0 if it has no complete one
	Time time.Time `json:"time,omitzero"` // of that point
}

// RebasedDir returns the directory in which the successor of a group without a local copy is
// prepared. No group has an @ in its name.
func (g *Home) RebasedDir() string { return g.Dir() + "@rebased" }

// rebase implements replicate.Options.Rebase. Reopening the group also fails every request that
// waits for a round of the old directory.
func (g *Group) rebase(ctx context.Context, head replicate.Head) error {
	if err := g.prepareRebase(ctx, head); err != nil {
		return fmt.Errorf("preparing to copy machine %s again: %w", g.Name, err)
	}
	go g.Shared.Owner.Reopen(g) // it waits for the start of the group, whose failure waits for the shipper
	<-ctx.Done()
	return ctx.Err()
}

func (g *Group) prepareRebase(ctx context.Context, head replicate.Head) error {
	ctx, end, err := g.Gate.Begin(ctx, gate.Op{Kind: gate.Decide})
	if err != nil {
		return err
	}
	defer end()

	// A failed attempt may have stored the record all the same.
	if err := g.Record.Change(func(f *Record) { f.Rebase = nil }); err != nil {
		return err
	}

	dir := g.Home.RebasedDir()
	if err := g.Proc.Files.RemoveAll(dir); err != nil {
		return err
	}
	if err := replicate.CreateRebased(ctx, g.Path, head, g.Remote, dir, g.Home.PathOptions()); err != nil {
		return err
	}

	var r Rebase
	if head.Complete() {
		r = Rebase{End: head.Point.End, Time: head.Time.UTC()}
	}
	return g.Record.Change(func(f *Record) { f.Rebase = &r })
}

// FinishRebase puts the successor of a closed group in place, if one is prepared. carryOver first
// copies the records that the successor needs. After a crash at any step, the next call continues.
func (g *Home) FinishRebase(carryOver func(*Home, Rebase) error) error {
	r := g.Record.Get().Rebase
	if r == nil {
		return nil
	}

	files, former := g.Proc.Files, g.Dir()+"@former"
	prepared, err := daemon.Exists(g.RebasedDir())
	if err != nil {
		return err
	}

	occupied, err := daemon.Exists(g.Dir())
	if err == nil && prepared && occupied {
		if err = carryOver(g, *r); err == nil {
			err = files.Rename(g.Dir(), former)
		}
	}

	if err == nil && prepared {
		err = files.Rename(g.RebasedDir(), g.Dir())
	}
	if err == nil {
		err = files.RemoveAll(former)
	}
	if err != nil {
		return fmt.Errorf("replacing the hashes of machine %s with the provider's: %w", g.Name, err)
	}

	return g.Record.Change(func(f *Record) {
		f.Rebase, f.Expiries = nil, slices.DeleteFunc(slices.Clone(f.Expiries), func(e Expiry) bool { return e.End > r.End })
	})
}
