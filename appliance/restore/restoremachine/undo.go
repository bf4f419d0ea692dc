package restoremachine

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/intercept/ident"
)

const noUndoAdvice = "restore beside it with --as NAME, or give up its present state with --no-undo"

func overwritesDisk(d api.RestoredDisk) bool {
	return d.Action == api.RestoreOverwrite && d.Name != vm.NVRAMDisk
}

// saveState takes the undo snapshot, and makes it the baseline. It does not read the missing and
// damaged images, none of which the restore overwrites.
func (s *Service) saveState(ctx context.Context, q *request, report func(api.Progress)) error {
	m, r := q.machine, q.record
	report(api.Progress{What: "saving the present state as snapshot " + r.Undo})
	c, _ := s.vms.Source(r.Machine)
	lost, err := vm.MissingDisks(ctx, c)
	lost = append(lost, q.plan.Replaced...)
	var last vmrestore.Point
	if err == nil && len(lost) > 0 {
		last, err = m.newestPoint(ctx)
	}
	if err != nil {
		return err
	}

	r.Target.Exclude = slices.Concat(r.Target.Exclude, lost)
	hide, err := vmrestore.Expose(ctx, r.Target)
	if err != nil {
		return err
	}
	defer hide()

	end, err := s.vms.BeginSave(r.Machine, lost, last.Definition)
	if err != nil {
		return err
	}
	defer end()

	saved, err := s.snapshot(ctx, q)
	if err != nil || q.situation().whyNoBaseline() != "" {
		return err
	}
	if err := m.load(ctx, fmt.Sprint(saved.End), saved.Digest); err != nil { // m is a copy
		return err
	}

	m.point.Disks = slices.DeleteFunc(m.point.Disks, func(d vmrestore.Disk) bool { return slices.Contains(lost, d.Name) })
	q.machine.seen = m.seen
	q.known.Baseline = new(q.baselineAt(m.point))
	return nil
}

// expectEarlier prepares for a round that also copies what an earlier restore has written.
func (s *Service) expectEarlier(g *group.Group, r record) (end func()) {
	if earlier, _ := s.read(r.Target.UUID); earlier.Written {
		return g.ExpectRestored(earlier.Number)
	}
	return func() {}
}

// snapshot names a new round. It waits for as long as that makes progress. It keeps further rounds
// from beginning, because the first round after the restore is incremental only if it directly
// follows this one.
func (s *Service) snapshot(ctx context.Context, q *request) (api.Point, error) {
	g, r := q.machine.group, q.record
	ctx, stop := g.WithRoundLimit(ctx)
	defer stop()
	defer s.expectEarlier(g, r)()

	s.pause(ctx, r, 0)
	if err := s.finishFirstCopy(ctx, g); err != nil {
		return api.Point{}, err
	}

	saved, err := g.MakePoint(ctx, r.Undo, func(ctx context.Context, name string) (ident.Seq, error) {
		q.allowRounds() // after an earlier attempt
		release, err := g.Protector().HoldNewRound(ctx)
		if err != nil {
			return 0, err
		}
		q.allowRounds = release
		end, err := g.Path.Seal(ctx, name)
		if end != 0 {
			g.RecordLifetime(name, end, group.Lifetime{Keep: group.SafetyLifetime})
		}
		return end, err
	})
	if err != nil {
		return api.Point{}, err
	}
	return saved.Point, awaitCounted(ctx, g, ident.Seq(saved.Point.End))
}

// finishFirstCopy commits the first round after an adoption, before which the group refuses
// snapshots.
func (s *Service) finishFirstCopy(ctx context.Context, g *group.Group) error {
	if !g.Protector().InFirstCopy() {
		return nil
	}
	release, err := g.Protector().HoldNewRound(ctx)
	if err != nil {
		return err
	}
	release()
	return s.awaitLastRound(ctx, g)
}

// awaitLastRound waits until the newest sealed round is committed.
func (s *Service) awaitLastRound(ctx context.Context, g *group.Group) error {
	p, err := s.protections.Protection(g.Name)
	if err != nil || p.Last == nil {
		return err
	}
	return awaitCounted(ctx, g, ident.Seq(p.Last.End))
}
