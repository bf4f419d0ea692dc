package appliance

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/restore/revert/reverter"
	"github.com/weirstor/weir/intercept/ident"
)

// withDeletedVolume starts a system in which the volume web of group shop was deleted after the
// point noon.
func withDeletedVolume(t *testing.T) *System {
	s, ctx, ok := start(t, api.RoleAll, testConfig(t)), t.Context(), ending(t, nil)
	ok(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: "shop"}))
	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "web", Size: 1 << 20, Group: "shop"}))
	put(t, s, "web", blockOf(1), 0)
	ok(s.points.CreateSnapshot(ctx, "shop", "noon"))
	ok(nil, s.volumes.DeleteVolume(ctx, "web", true))
	return s
}

// atStep returns a progress callback that calls f when a step is first reported.
func atStep(step string, f func()) func(api.Progress) {
	return func(p api.Progress) {
		if p.What == step {
			step = "none"
			f()
		}
	}
}

// A revert that restores a deleted volume does not take its name from a volume that another group
// has created since.
func TestRevertLeavesANameThatWasTaken(t *testing.T) {
	s, ctx := withDeletedVolume(t), t.Context()
	defer stop(t, s)
	_, err := s.reverts.Revert(ctx, "shop", api.RevertRequest{Point: "noon"}, atStep(reverter.StepKeep, func() {
		ending(t, nil)(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "web", Size: 1 << 20}))
		put(t, s, "web", blockOf(2), 0)
	}))
	ending(t, api.ErrConflict)(nil, err)
	hasBlock(t, s, "web", 2)
}

// A group is not deleted while a revert brings a volume back, and that volume keeps its name when
// the group is damaged.
func TestRevertedVolumeIsTheGroups(t *testing.T) {
	s, ctx, ok, conflict := withDeletedVolume(t), t.Context(), ending(t, nil), ending(t, api.ErrConflict)
	defer func() { stop(t, s) }()

	g, err := s.groups.Find("shop")
	ok(nil, err)

	ok(s.reverts.Revert(ctx, "shop", api.RevertRequest{Point: "noon"}, atStep(reverter.StepKeep, func() {
		if g.Gate.Check(gate.Op{Kind: gate.DeleteGroup}) == nil {
			t.Error("a group can be deleted while it is reverted")
		}
	})))

	hasBlock(t, s, "web", 1)
	stop(t, s)
	ok(nil, os.Remove(filepath.Join(g.Home.Dir(), "checkpoint")))
	s = start(t, api.RoleAll, s.proc.Config)
	conflict(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "web", Size: 1 << 20}))
}

// VOLUME@NAME stays unambiguous after the volume has moved, when its clones and points belong to
// different groups.
func TestCloneHidesNoPointOfAMovedVolume(t *testing.T) {
	s, ctx, ok, conflict := start(t, api.RoleAll, withGroups(testConfig(t))), t.Context(), ending(t, nil), ending(t, api.ErrConflict)
	defer stop(t, s)

	put(t, s, "web", blockOf(1), 0)
	ok(s.points.CreateSnapshot(ctx, "shop", "noon"))
	ok(s.clones.CreateClone(ctx, api.CloneCreate{Group: "shop", Point: "noon", Name: "test"}))
	ok(s.regrouper.RegroupVolume(ctx, "web", api.VolumeMove{Group: "mail"}, quiet))
	put(t, s, "web", blockOf(2), 0)
	ok(s.points.CreateSnapshot(ctx, "mail", "night"))

	for what, err := range map[string]error{
		"a point made": second(s.points.CreateSnapshot(ctx, "mail", "test")),
		"a clone made": second(s.clones.CreateClone(ctx, api.CloneCreate{
			Group: "shop",
			Point: "noon",
			Name:  "night",
		})),
		"a point named": second(s.points.NameSnapshot(ctx, "mail", "night", api.SnapshotName{Name: "test"})),
	} {
		t.Run(what, func(t *testing.T) { ending(t, api.ErrConflict)(nil, err) })
	}

	conflict(s.points.CreateSnapshot(ctx, "shop", "test"))
	hasBlock(t, s, "web@night", 2)
	hasBlock(t, s, "web@test", 1)
}

func second(_ any, err error) error { return err }

// The points that a restore or a failback is fetching are not purged.
func TestPurgeSparesWhatIsFetched(t *testing.T) {
	s, ctx, ok := withDeletedVolume(t), t.Context(), ending(t, nil)
	defer stop(t, s)
	id := s.groups.Named("shop").Current().ID
	ok(nil, s.gateway.DeleteGroup(ctx, "shop"))
	record := s.groups.Named(api.DefaultGroup).Record
	for _, fetching := range []func(*group.Record){func(f *group.Record) { f.From = id }, func(f *group.Record) { f.Failback = &id }} {
		ok(nil, record.Change(fetching))
		ending(t, api.ErrConflict)(s.membership.PurgeGroup(ctx, id.String(), true))
		ok(nil, record.Change(func(f *group.Record) { f.From, f.Failback = ident.GroupID{}, nil }))
	}
	ok(s.membership.PurgeGroup(ctx, id.String(), true))
}
