package judge

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// site is a provider's view of gateway gw: group shop has the volumes web and swap, and group mail
// has a standby disk.
type site struct {
	shop  *rpc.GroupStatus
	disks []*rpc.DiskStatus // of web, swap and mail
}

func testID(n byte) []byte { return bytes.Repeat([]byte{n}, 16) }

func (s *site) contact(state string, age, lag int64) {
	s.shop.Contact.State, s.shop.Contact.AgeMs, s.shop.Contact.LagMs = state, proto.Int64(1000*age), proto.Int64(1000*lag)
}

func TestRecoveryAtAProvider(t *testing.T) {
	now := time.Unix(1_800_000_000, 0)
	lastContact := ", as of the last contact at " + api.TimeText(now.Add(-70*time.Second))
	const unknown = "anything written after the newest point"
	noShopDisks := func(s *site) { s.disks = s.disks[2:] }
	for name, c := range map[string]struct {
		change                     func(*site)
		state, rule, loss, standby string
	}{
		"healthy":          {func(*site) {}, api.RecoveryReady, "", "nothing", "ready"},
		"within the limit": {func(s *site) { s.contact("heard", 0, 73) }, api.RecoveryReady, "", "up to 1m13s of writes", "ready"},
		"behind its RPO": {func(s *site) { s.contact("heard", 0, 73); s.shop.Contact.Policy.LagLimitMs = 10_000 },
			api.RecoveryBehind, api.RuleLag, "up to 1m13s of writes", "ready"},
		"far behind, without an RPO":  {func(s *site) { s.contact("heard", 0, 301) }, api.RecoveryBehind, api.RuleLag, "up to 5m1s of writes", "ready"},
		"idle when the site was lost": {func(s *site) { s.contact("silent", 70, 0) }, api.RecoveryUnprotected, api.RuleGatewaySilent, "nothing" + lastContact, "ready"},
		"behind when the site was lost": {func(s *site) { s.contact("silent", 70, 600) },
			api.RecoveryUnprotected, api.RuleGatewaySilent, "up to 10m0s of writes" + lastContact, "ready"},
		"shut down":             {func(s *site) { s.contact("stopped", 70, 0) }, api.RecoveryReady, "", "nothing" + lastContact, "ready"},
		"an older gateway":      {func(s *site) { s.shop.Contact.LagMs, s.shop.Contact.Policy = nil, nil }, api.RecoveryUnknown, "", unknown, "ready"},
		"only mail has a disk":  {noShopDisks, api.RecoveryStandbyMissing, api.RuleStandbyMissing, "nothing", "missing"},
		"no disks at all":       {func(s *site) { s.disks = nil }, api.RecoveryPointsOnly, "", "nothing", "none"},
		"none, but required":    {func(s *site) { s.disks, s.shop.Contact.Policy.Standby = nil, "required" }, api.RecoveryStandbyMissing, api.RuleStandbyMissing, "nothing", "missing"},
		"marked as having none": {func(s *site) { noShopDisks(s); s.shop.Contact.Policy.Standby = "none" }, api.RecoveryPointsOnly, "", "nothing", "none"},
		"swap has no disk":      {func(s *site) { s.disks = s.disks[:1] }, api.RecoveryStandbyMissing, api.RuleStandbyMissing, "nothing", "1/2"},
		"swap is exempt":        {func(s *site) { s.disks, s.shop.Contact.Policy.Exempt = s.disks[:1], [][]byte{testID(4)} }, api.RecoveryReady, "", "nothing", "ready"},
		"a disk in conflict":    {func(s *site) { s.disks[0].State = "conflict" }, api.RecoveryStandbyFailed, api.RuleConflict, "nothing", "1/2"},
		"full node": {func(s *site) {
			s.shop.Number, s.shop.Stalled = 9, &rpc.Stuck{
				Number: 7,
				Known:  8,
				Full:   true,
			}
		}, api.RecoveryUnprotected, api.FaultNodeFull, unknown, "ready"},
		"unreadable points": {func(s *site) { s.shop.Number, s.shop.Stuck = 9, &rpc.Stuck{Number: 7, Known: 9} }, api.RecoveryUnprotected, api.FaultNodeLacks, unknown, "ready"},
		"at its quota":      {func(s *site) { s.shop.QuotaBytes, s.shop.HeldBytes = 1, 1 }, api.RecoveryUnprotected, api.RuleQuota, "nothing", "ready"},
		"first sync":        {func(s *site) { s.shop.Volumes[0].Partial = true }, api.RecoveryFirstSync, api.RuleUnprotected, "nothing", "ready"},
		"cut over":          {func(s *site) { s.contact("moved", 0, 0) }, api.RecoveryUnprotected, api.RuleUnprotected, unknown, "-"},
		"cut over for good": {func(s *site) { s.contact("moved", 0, 0); s.shop.Contact.Policy.Standby = "none" }, api.RecoveryNotNeeded, "", unknown, "-"},
		"failed over": {func(s *site) {
			holder := chain.FailedOver(ident.GroupID{UUID: ident.UUID(testID(1))})
			s.shop.Gateway, s.shop.Contact.Policy.Standby = holder[:], "none"
		}, api.RecoveryUnprotected, api.RuleUnprotected, unknown, "-"},
		"deleted at the gateway": {func(s *site) {
			noShopDisks(s)
			s.shop.Contact.LagMs, s.shop.Contact.Policy = nil, &rpc.GroupPolicy{Retired: true, Standby: "none"}
		}, api.RecoveryNotNeeded, "", unknown, "none"},
		"lost by the gateway": {func(s *site) {
			s.shop.Contact.LagMs, s.shop.Contact.Policy = nil, &rpc.GroupPolicy{Retired: true, Standby: "required"}
		},
			api.RecoveryUnprotected, api.RuleUnprotected, unknown, "ready"},
	} {
		disk := func(group, volume byte) *rpc.DiskStatus {
			return &rpc.DiskStatus{State: "clean", Disk: &rpc.Disk{Group: testID(group), Volume: testID(volume)}}
		}

		s := &site{
			disks: []*rpc.DiskStatus{disk(1, 3), disk(1, 4), disk(2, 5)},
			shop: &rpc.GroupStatus{
				Group:       testID(1),
				Name:        "shop",
				GatewayName: "gw",
				Contact:     &rpc.Contact{Policy: &rpc.GroupPolicy{}},
				Volumes:     []*rpc.VolumeState{{Name: "web", Volume: testID(3)}, {Name: "swap", Volume: testID(4)}},
			},
		}

		s.contact("heard", 0, 0)
		c.change(s)

		facts := AllFromCluster(&rpc.StatusReply{Groups: []*rpc.GroupStatus{s.shop, {
			Group:       testID(2),
			Name:        "mail",
			GatewayName: "gw",
		}}}, s.disks, now)

		groups := []api.Group{Group(facts[0])}
		r := groups[0].Recovery
		if r.State != c.state || r.Rule != c.rule || r.Loss.Text() != c.loss || r.StandbyText() != c.standby {
			t.Errorf("%s: %s, rule %q, loses %q, standby %q; want %s, %q, %q, %q", name, r.State, r.Rule, r.Loss.Text(), r.StandbyText(), c.state, c.rule, c.loss, c.standby)
		}
		if r.AtRisk() && (!strings.Contains(r.Reason, "shop") || !strings.Contains(r.Action, "\n  weir ")) {
			t.Errorf("%s: the reason %q must name the group, and the advice %q must have a command", name, r.Reason, r.Action)
		}
		if r.Degraded() != (r.AtRisk() && name != "cut over") {
			t.Errorf("%s: the health is %+v", name, r.Health())
		}
		if standing := (api.Status{Groups: groups}).Glances()[0].Standing; r.Degraded() && (standing == api.InStep || standing == api.MovedAway) {
			t.Errorf("%s: the group is listed as %q", name, standing)
		}
	}
}

func TestUncopiedDiskAtAProvider(t *testing.T) {
	g := &rpc.GroupStatus{
		Group:       testID(1),
		Name:        "web",
		GatewayName: "gw",
		HeadTime:    time.Now().UnixNano(),
		Volumes:     []*rpc.VolumeState{{Name: "web-vda", Volume: testID(3)}},
		Contact:     &rpc.Contact{Policy: &rpc.GroupPolicy{Standby: api.StandbyNone}},
		Machine:     &rpc.MachineRecord{Name: "web", Kind: api.SourceVM, Protector: "gw"},
	}
	(&site{shop: g}).contact("heard", 0, 0)

	for uncopied, want := range map[bool]api.MachineState{false: api.MachineProtected, true: api.MachineAtRisk} {
		g.Machine.UncopiedDisk = uncopied
		if v := Machine(AllFromCluster(&rpc.StatusReply{Groups: []*rpc.GroupStatus{g}}, nil, time.Now())[0]); v.State != want {
			t.Errorf("the machine is %s (%s), want %s", v.State, v.Reason, want)
		}
	}
}
