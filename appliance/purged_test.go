package appliance

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// A group that was purged behind its gateway's back accepts no volume, can be emptied and deleted,
// and blocks no other group.
func TestMoveOutOfPurgedGroup(t *testing.T) {
	s, ctx, ok := start(t, api.RoleAll, withGroups(testConfig(t))), t.Context(), ending(t, nil)
	defer stop(t, s)

	put(t, s, "web", blockOf(1), 0)
	ok(s.verifier.Wait(ctx, "web", quiet))
	ok(s.points.CreateSnapshot(ctx, "main", "noon"))
	shop, _ := s.groups.Find("shop")
	id := shop.Path.ID()
	ok(s.cluster.Calls.DeleteGroup(ctx, &rpc.DeleteGroupRequest{Group: id.UUID[:]}))
	put(t, s, "web", blockOf(2), 0)
	testenv.Until(t, "the gateway notices the purge", shop.Purged)

	if g := shownGroup(s, "shop"); !strings.Contains(g.Health.Action, "weir volume move web") || g.Recovery.State != api.RecoveryUnprotected || !g.Recovery.Time.IsZero() {
		t.Errorf("the purged group shows %+v and %+v", g.Health, g.Recovery)
	}

	ending(t, group.ErrRefused)(s.regrouper.RegroupVolume(ctx, "v", api.VolumeMove{Group: "shop"}, quiet))
	ok(s.regrouper.RegroupVolume(ctx, "web", api.VolumeMove{Group: "main"}, quiet))
	hasBlock(t, s, "web", 2)
	ok(s.reverts.Revert(ctx, "main", api.RevertRequest{Volume: "v", Point: "noon"}, quiet))
	ok(s.migrations.StartMigration(ctx, "main", api.MigrationStart{Handover: true}))
	ok(nil, s.gateway.DeleteGroup(ctx, "shop"))
}

// A group that was cut over and then purged can be taken back, so that its volumes can be protected
// in another group.
func TestTakeoverOfPurgedGroup(t *testing.T) {
	s, ctx, ok := start(t, api.RoleAll, withGroups(testConfig(t))), t.Context(), ending(t, nil)
	defer stop(t, s)
	put(t, s, "web", blockOf(1), 0)
	ok(s.migrations.StartMigration(ctx, "shop", api.MigrationStart{Handover: true}))
	ok(s.migrations.Cutover(ctx, "shop", quiet))
	id := s.groups.Named("shop").Current().ID
	ok(s.cluster.Calls.DeleteGroup(ctx, &rpc.DeleteGroupRequest{Group: id.UUID[:]}))
	ok(s.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActTakeover}))
	testenv.Until(t, "the end of the decision", func() bool { return shownGroup(s, "shop").Deciding == "" })
	ok(s.regrouper.RegroupVolume(ctx, "web", api.VolumeMove{Group: "main"}, quiet))
	hasBlock(t, s, "web", 1)
}
