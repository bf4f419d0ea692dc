package setup

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/setup/service"
)

func existing(t *testing.T, role service.Role, text string) *settings {
	t.Helper()
	s := &settings{Config: config.Default(), role: role, exists: true}
	if err := s.parse([]byte(text)); err != nil {
		t.Fatal(err)
	}
	return s
}

func TestExistingGatewayKeepsItsSettings(t *testing.T) {
	for _, text := range []string{"", "# empty\n", "{}", "# mine\nrpo: 5m # agreed\n", "\uFEFFrpo: 5m\r\nscratch:\r\n"} {
		p := &planner{node: &settings{}, otherGateway: &settings{}, gateway: existing(t, service.Gateway, text)}
		rpo := p.gateway.RPO
		if err := p.configureGateway(sourceHost); err != nil {
			t.Fatalf("%q: %v", text, err)
		}

		written, _ := p.gateway.encode()
		g := existing(t, service.Gateway, string(written))
		if g.NBD != config.Default().NBD || g.RPO != rpo || g.Scratch != DefaultScratch || strings.Contains(text, "mine") && !strings.HasPrefix(string(written), text) {
			t.Errorf("%q has become %q", text, written)
		}

		if err := (&planner{
			node:         &settings{},
			otherGateway: &settings{},
			gateway:      g,
		}).configureGateway(sourceHost); err != nil || len(g.changed) > 0 {
			t.Errorf("%q: a repetition changes %q: %v", text, g.changed, err)
		}
	}
}

func TestExistingNode(t *testing.T) {
	p := &planner{Options: Options{Name: "p1", Standby: "/srv/weir-test-absent"}, node: existing(t, service.Provider, "listen: 10.2.0.2:8481")}
	if err := p.configureNode(); err == nil {
		t.Error("a node that accepts any path gets more rights")
	}
	p.node = existing(t, service.Provider, "disk_places: /dev/vg0\nserve_iscsi: off\nserve_nbd: 127.0.0.1:10810\nhypervisors: {kvm1: {libvirt: 'qemu:///system'}}")
	if err := p.configureNode(); err != nil || strings.Join(p.node.changed, ";") != "disk_places: [/dev/vg0, /srv/weir-test-absent]" {
		t.Errorf("changes %q: %v", p.node.changed, err)
	}
}

func TestBadOptions(t *testing.T) {
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink("/etc", link); err != nil {
		t.Fatal(err)
	}

	for _, dir := range []string{"/", "standby", "/var", "/var/lib/weir/disks", "/tmp/x", "/srv/a b", "/srv/%h", "/srv/*", link + "/new"} {
		if checkNewDirectory("--standby", dir) == nil {
			t.Errorf("the directory %s is accepted", dir)
		}
	}

	for address, valid := range map[string]bool{
		"":             true,
		"DR.example":   true,
		"10.2.0.2:443": true,
		"fd00::2":      true,
		"[fd00::2]:1":  true,
		"0.0.0.0":      false,
		":8481":        false,
		"p1:0":         false,
		"https://p1":   false,
		"10.2.0.2/24":  false,
	} {
		if err := checkAddress(address); (err == nil) != valid {
			t.Errorf("address %q: %v", address, err)
		}
	}
}

func TestAppArmorRulesAreAppendedOnce(t *testing.T) {
	const want = "/mine r,\n\"/absent/*.sock\" rw, # weir setup\n"
	for _, before := range []string{"/mine r,", want} {
		if after := withRules(before, []string{"/absent/*.sock"}); after != want {
			t.Errorf("%q has become %q", before, after)
		}
	}
}

func TestWithoutLibvirt(t *testing.T) {
	plan := func(role hostRole, o Options) (*planner, error) {
		other := existing(t, service.SecondGateway, "iscsi: :3260") // keeps the planner from probing the port that the next test occupies
		p := &planner{
			Options:      o,
			volumesOnly:  true,
			node:         existing(t, service.Provider, ""),
			otherGateway: other,
			gateway:      existing(t, service.Gateway, ""),
		}
		p.node.exists, p.gateway.exists = false, false
		return p, p.configureGateway(role)
	}

	for _, c := range []struct {
		role         hostRole
		nbd, wantNBD bool
	}{{sourceHost, false, true}, {standbyHost, false, false}, {standbyHost, true, true}} {
		p, err := plan(c.role, Options{NBD: c.nbd})
		g := p.gateway
		if err != nil || !config.Wildcard(g.ISCSI) || (g.NBD != config.Off) != c.wantNBD || g.Scratch != "" {
			t.Errorf("%+v: changes %q: %v", c, g.changed, err)
		}
	}

	if _, err := plan(sourceHost, Options{Scratch: "/srv/scratch"}); err == nil {
		t.Error("a scratch directory is accepted")
	}

	p, _ := plan(standbyHost, Options{Name: "p1", Address: "p1.example", Standby: "/srv/weir-test-absent"})
	if err := p.configureNode(); err != nil || len(p.node.Hypervisors) > 0 || p.node.ServeNBD != config.Off {
		t.Errorf("the node's changes are %q: %v", p.node.changed, err)
	}
}

func TestStandbyGatewayGetsAFreeISCSIPort(t *testing.T) {
	if l, err := net.Listen("tcp", "127.0.0.1:3260"); err == nil { // otherwise it is taken already
		defer l.Close()
	}

	configure := func(role hostRole, text string) *settings {
		p := &planner{
			node:         &settings{},
			otherGateway: existing(t, service.SecondGateway, "iscsi: :3261"),
			gateway:      existing(t, service.Gateway, text),
		}
		if err := p.configureGateway(role); err != nil {
			t.Fatal(err)
		}
		return p.gateway
	}

	const closed = "nbd: off\niscsi: off"
	if g := configure(standbyHost, closed); g.NBD != config.Off || !strings.HasPrefix(g.ISCSI, ":326") || g.ISCSI <= ":3261" {
		t.Errorf("a standby gateway has nbd %s and iscsi %s", g.NBD, g.ISCSI)
	}
	if configure(sourceHost, closed).ISCSI != config.Off || configure(standbyHost, "iscsi: off").ISCSI != config.Off {
		t.Error("iSCSI is opened at a source host, or at a gateway that serves NBD")
	}
}
