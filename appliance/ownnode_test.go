package appliance

import (
	"log/slog"
	"net"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/intercept/durable"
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
