package setup

import (
	"net/netip"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
)

// A secondary keeps its own settings, takes the others, and does not listen at the primary's own
// address.
func TestSecondaryInheritsSettings(t *testing.T) {
	g := existing(t, service.Gateway, "epoch: 2s\n")
	p := &planner{gateway: g, node: &settings{}, otherGateway: &settings{}}
	primary := "epoch: 5s\nrpo: 1m\nnbd: 192.0.2.11:10810\niscsi: :3260,192.0.2.50:3261\nadmin: 127.0.0.1:8479\n"
	if err := p.inherit([]byte(primary), netip.MustParsePrefix("192.0.2.50/31")); err != nil {
		t.Fatal(err)
	}

	if g.Epoch != config.Duration(2*time.Second) || g.RPO != config.Duration(time.Minute) {
		t.Errorf("epoch %v, rpo %v", g.Epoch, g.RPO)
	}
	if g.NBD != "127.0.0.1:10810" || g.ISCSI != ":3260,192.0.2.50:3261" || g.Admin != "127.0.0.1:8480" {
		t.Errorf("nbd %s, iscsi %s, admin %s", g.NBD, g.ISCSI, g.Admin)
	}
}

func TestSecondaryWritesOnlyItsOwnFiles(t *testing.T) {
	p := &planner{gateway: existing(t, service.Gateway, "")}
	p.installHooks(map[string][]byte{"../../../../../etc/weir-hook": nil})
	p.installFiles(map[string][]byte{"/etc/weir-file": nil, "/etc/weir/../weir-file": nil})
	for _, c := range p.changes {
		t.Error(c.Text)
	}
}
