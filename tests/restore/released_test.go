package restore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// interruptedRestore describes a site that was killed while it restored the VM web to the snapshot
// good.
type interruptedRestore struct {
	Site, Libvirt string // directories
	Images        []string
	Undo          string    // name of the snapshot
	Good, Before  [2]string // hashes of the disks at the snapshot good, and before the restore
}

func (c disks) hashes() [2]string { return [2]string{releasetest.Hash(c[0]), releasetest.Hash(c[1])} }

// TestReleasedRestore finishes a restore that a release has left half-written, and then undoes it.
//
//weir:extra
func TestReleasedRestore(t *testing.T) {
	fixture := releasetest.Fixture[interruptedRestore]{Name: "restore", Since: "0.4.0"}
	fixture.Record(t, recordInterruptedRestore)

	t.Run("resumed", func(t *testing.T) {
		fixture.Open(t, func(t *testing.T, m interruptedRestore) {
			s := m.open(t)
			s.gateway = s.startGateway("gw")
			s.wantHashes("good", m.Good)
		})
	})

	t.Run("repeated", func(t *testing.T) {
		fixture.Open(t, func(t *testing.T, m interruptedRestore) {
			s := m.open(t)
			s.startWithoutResuming()
			if _, err := s.Libvirt.TryVirsh("start", "web"); err == nil || !strings.Contains(err.Error(), vm.GuardSuffix) {
				t.Fatalf("the guard has not stopped the half-written VM: %v", err)
			}
			output := s.weir("restore", "web", "--at", "good", "--yes")
			s.wantHashes("good", m.Good)
			s.undo(output)
			s.wantHashes(m.Undo, m.Before)
			s.Libvirt.Virsh(t, "start", "web")
		})
	})
}

func recordInterruptedRestore(t *testing.T) interruptedRestore {
	const size = 128 << 10
	good, before := disks{random(1, size), random(2, size)}, disks{text(3, size), text(4, size)}
	s := &seesaw{site: startSite(t), to: "good", snapshots: map[string]disks{"good": good}}
	s.protect(good)
	s.change(before)
	s.interrupt("half-written", func() { s.must(s.gateway.Kill()) })

	m := interruptedRestore{
		Site:    s.dir,
		Libvirt: s.Libvirt.Dir,
		Images:  s.Images,
		Good:    good.hashes(),
		Before:  before.hashes(),
	}

	// The undo snapshot would expire after 30 days.
	s.startWithoutResuming()
	_, named := s.states()
	for name := range named {
		if name != "" && name != "good" {
			m.Undo = name
		}
	}

	s.weir("snapshot", "name", "web-hda@"+m.Undo, m.Undo, "--expire", "36500d")
	s.must(s.gateway.Kill())
	s.must(s.node.Kill())
	return m
}

// open starts libvirt and the node.
func (m interruptedRestore) open(t *testing.T) *site {
	binary, err := harness.Build(t.Context())
	s := &site{
		t:       t,
		dir:     m.Site,
		binary:  binary,
		address: testenv.Address(t),
		VM:      vmtest.New(t, vmtest.Options{Name: "web"}),
	}

	s.must(err)
	s.Libvirt, s.Images = virttest.StartIn(t, m.Libvirt), m.Images
	if now := (disks{s.read(m.Images[0]), s.read(m.Images[1])}).hashes(); now == m.Good || now == m.Before || !s.guarded() {
		t.Fatal("the stored VM is not half-written and guarded")
	}

	releasetest.Renew(t, filepath.Join(s.dir, "certs"), "ca", "p1", "gw")
	s.node = s.start(s.spec("p1", "provider", "--listen", s.address))
	return s
}

// startWithoutResuming starts the gateway while another VM has one of the images, so that it leaves
// the restore to the operator.
func (s *site) startWithoutResuming() {
	s.Libvirt.Define(s.t, `<domain type='qemu'><name>other</name><memory>65536</memory><os><type>hvm</type></os>
<devices><disk type='file'><source file='`+s.Images[1]+`'/><target dev='hda'/></disk></devices></domain>`)
	s.gateway = s.startGateway("gw")
	testenv.Until(s.t, "the gateway has given up the restore", func() bool {
		log, _ := os.ReadFile(s.gateway.Log)
		return strings.Contains(string(log), "machine.restore_failed")
	})
	s.Libvirt.Virsh(s.t, "undefine", "other")
}

// wantHashes waits for the end of a restore to a snapshot, and checks the newest point and the VM's
// images.
func (s *site) wantHashes(snapshot string, want [2]string) {
	s.t.Helper()
	s.awaitEnd()

	// The state hash of a released snapshot is unkeyed, so only the content can be compared.
	if got := s.exported(s.gateway, "latest").hashes(); got != want {
		s.t.Fatalf("after the restore to %s, the newest point has the hashes %s, want %s", snapshot, got, want)
	}
	if got := s.content("web").hashes(); got != want {
		s.t.Fatalf("after the restore to %s, the disks have the hashes %s, want %s", snapshot, got, want)
	}
	s.Tool("qemu-img", "check", "--force-share", s.Images[0])
}
