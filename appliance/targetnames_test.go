package appliance

import (
	"errors"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
)

// unitNameOf returns the name by which Linux identifies a disk: the SCSI name string of page 83
// (SPC-4, section 7.8.6.11).
func unitNameOf(t *testing.T, s *System, iqn string) string {
	t.Helper()
	i, err := initiator.Dial(t.Context(), s.Addresses().ISCSI, iqn, initiator.Options{})
	if err != nil {
		t.Fatalf("%s: %v", iqn, err)
	}
	defer func() { _ = i.Logout() }()

	page := make([]byte, 512)
	if _, err := i.Command([]byte{0x12, 1, 0x83, 2, 0, 0}, nil, page); err != nil {
		t.Fatal(err)
	}

	name := regexp.MustCompile(`iqn[^\x00]*,L,0x0+`).Find(page)
	if name == nil {
		t.Fatalf("no name string in %q", page)
	}
	return string(name)
}

func targetsOf(t *testing.T, s *System) []string {
	t.Helper()
	list, err := initiator.Discover(t.Context(), s.Addresses().ISCSI, initiator.Options{})
	if err != nil {
		t.Fatal(err)
	}
	var out []string
	for _, d := range list {
		out = append(out, d.IQN)
	}
	return out
}

// Volumes with the same name at two gateways, and a recreated volume, are different disks with
// different target names. Each is also reachable by its plain name. All names conform to RFC 3722.
func TestNoTwoTargetsOfOneName(t *testing.T) {
	names, units := make(map[string]bool), make(map[string]bool)
	var last string
	for range 2 {
		c := testConfig(t)
		c.Volumes = []config.Volume{{Name: "web_1", Size: 1 << 20, BlockSize: 512}}
		s := start(t, api.RoleAll, c)
		defer stop(t, s)

		for again := range 2 {
			if again > 0 {
				if err := s.volumes.DeleteVolume(t.Context(), "web_1", true); err != nil {
					t.Fatal(err)
				}
				if _, err := s.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "web_1", Size: 1 << 20}); err != nil {
					t.Fatal(err)
				}
				if _, err := initiator.Dial(t.Context(), s.Addresses().ISCSI, last, initiator.Options{}); err == nil {
					t.Errorf("%s leads to another volume", last)
				}
			}

			list := targetsOf(t, s)
			if len(list) != 1 || !regexp.MustCompile(`^iqn\.2026-11\.io\.weir:[a-z0-9.:-]+$`).MatchString(list[0]) {
				t.Fatalf("discovery tells %q", list)
			}

			last = list[0]
			names[last], units[unitNameOf(t, s, last)] = true, true
			if v := s.overview.Status().Volumes[0]; !strings.HasSuffix(v.Attach.ISCSI, "/"+last+"/0") {
				t.Errorf("attach by %q; discovery tells %s", v.Attach.ISCSI, last)
			}

			for _, plain := range []string{"web_1", "web:1", "WEB_1"} {
				units[unitNameOf(t, s, iscsi.IQN(plain))] = true
			}
		}
	}

	if len(names) != 4 || len(units) != 4 {
		t.Errorf("4 disks have the target names %v and the unit names %v", names, units)
	}
}

// A volume from an earlier version keeps the names that hosts have in their configuration.
func TestOldVolumesKeepTheirNames(t *testing.T) {
	data := t.TempDir()
	unpackFolder(t, filepath.Join(oldFolders, "2026-12.tar.zst"), data)
	s := start(t, api.RoleAll, oldEncrypted(t, data))
	defer stop(t, s)

	if list := targetsOf(t, s); len(list) == 0 || list[0] != "iqn.2026-11.io.weir:v" {
		t.Errorf("discovery tells %q", list)
	}
	if n := unitNameOf(t, s, iscsi.IQN("v")); n != "iqn.2026-11.io.weir:v,L,0x0000000000000000" {
		t.Errorf("the unit is %s now", n)
	}

	own := iscsi.IQN("v:" + strings.ReplaceAll(s.overview.Status().Volumes[0].ID, "-", "")[:16])
	if n := unitNameOf(t, s, own); n != "iqn.2026-11.io.weir:v,L,0x0000000000000000" {
		t.Errorf("by the name with the ID the unit is %s", n)
	}
	if n := unitNameOf(t, s, iscsi.IQN("v:point:c")); strings.Contains(n, "point") {
		t.Errorf("the clone's unit is %s: another clone of that name would be taken for it", n)
	}
}

// Two cloned machines that share an initiator name are reported. One machine with two addresses is
// not.
func TestMachinesOfOneName(t *testing.T) {
	s := oneVolumeSystem(t)
	rule(t, s, api.Access{Hosts: []api.AccessEntry{{Name: api.AllHosts}}})
	told := func() (n int) {
		for _, e := range s.proc.EventLog.Since(0) {
			if e.Kind == "initiator.shared" {
				n++
			}
		}
		return n
	}

	attempt := func(from, alias string) iscsi.Attempt {
		t.Helper()
		_, info, err := s.frontends.VolumeTargets().Target(iscsi.IQN("v"))
		if err != nil {
			t.Fatal(err)
		}
		return iscsi.Attempt{
			Initiator: hostOne,
			Machine:   iscsi.Machine{Peer: tcp(from), Alias: alias},
			Target:    info,
			Cut:       func() {},
		}
	}

	attach := func(a iscsi.Attempt) iscsi.Attachment {
		t.Helper()
		p, err := s.frontends.AttachISCSI(a)
		if err != nil {
			t.Fatal(err)
		}
		return p
	}

	one := attach(attempt("192.0.2.1:1000", "alpha"))
	path := attach(attempt("192.0.2.2:1000", "alpha"))
	if told() != 0 {
		t.Error("two paths of one machine were taken for two machines")
	}

	path.Detach()
	two := attach(attempt("192.0.2.3:1000", "beta"))
	if told() != 1 {
		t.Error("nobody is told of two machines that write together")
	}

	one.Detach()
	two.Detach()
	again := attempt("192.0.2.4:1000", "")
	again.Initiator, again.Replaced = hostTwo, &iscsi.Machine{Peer: tcp("192.0.2.5:1")}
	attach(again).Detach()

	if told() != 2 {
		t.Error("nobody is told of two machines that end each other's sessions")
	}
	if seen := s.frontends.DuplicateInitiators(s.proc.EventLog.Since(0)[0].Time); len(seen) != 2 {
		t.Errorf("the alert has %v", seen)
	}

	var refused *initiator.LoginError
	n := dial(t, s, "v")
	defer func() { _ = n.Close() }()

	if _, err := login(t, s, initiator.Options{}); !errors.As(err, &refused) || refused.Status != 0x0301 {
		t.Errorf("a volume in use: %v, want status 0x0301, which says that it may work later", err)
	}
}

func tcp(s string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(s)) }
