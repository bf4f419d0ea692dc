package appliance

import (
	"log/slog"
	"net"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/tests/testenv"
)

// An unusable listen address stops `weir up` on a new system or a cluster node, but not on a system
// that has run standalone.
func TestUpCanNotListen(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	plain := testConfig(t)
	plain.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	c := plain
	c.Listen = taken.Addr().String()

	refused := func(what string) {
		if s, err := Start(t.Context(), api.RoleAll, c, slog.New(slog.DiscardHandler)); err == nil {
			stop(t, s)
			t.Errorf("%s has started", what)
		}
	}

	refused("a new system")
	stop(t, start(t, api.RoleAll, plain))
	s := start(t, api.RoleAll, c)
	put(t, s, "v", make([]byte, 4096), 0)

	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Error(err)
	}
	if _, err := s.membership.CreateJoinToken(t.Context(), api.JoinTokenCreate{Role: "node"}); err == nil {
		t.Error("it invites nodes that cannot reach it")
	}

	stop(t, s)
	if err := certs.SaveMembers(durable.Files{}, c.Data, []string{c.Listen, c.Listen}); err != nil {
		t.Fatal(err)
	}

	refused("a node of a cluster")
}

// TestMinimumRetentionBeginsWithListening opens a used weir up to other computers. A choice that
// was made before, or with that start, is kept.
func TestMinimumRetentionBeginsWithListening(t *testing.T) {
	for choice, want := range map[string]uint32{"none": api.DefaultMinimumDays, "before": 0, "configured": 0} {
		ctx, c := t.Context(), testConfig(t)
		c.Listen, c.Volumes = config.Default().Listen, []config.Volume{{Name: "v", Size: 1 << 20}}
		s, ok := start(t, api.RoleAll, c), ending(t, nil)
		put(t, s, "v", blockOf(1), 0)
		ok(s.verifier.Wait(ctx, "v", quiet))

		if choice == "before" {
			ok(s.API().Locks.SetMinimumRetention(ctx, api.MinimumRetentionSet{}))
		}
		stop(t, s)

		c.Listen = testenv.Address(t)
		if choice == "configured" {
			first := c
			first.MinimumDays = 0
			s = start(t, api.RoleAll, first)
			testenv.Until(t, "the node's address is stored", func() bool {
				members, _ := certs.Members(c.Data)
				return len(members) > 0
			})
			stop(t, s)
		}

		s = start(t, api.RoleAll, c)
		put(t, s, "v", blockOf(2), 0)
		ok(s.verifier.Wait(ctx, "v", quiet))
		if got, err := s.API().Locks.MinimumRetention(ctx); err != nil || got.Days != want {
			t.Errorf("choice %s: the minimum retention is %d days (%v), want %d", choice, got.Days, err, want)
		}
		stop(t, s)
	}
}
