package follow

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const diskBytes, writeBytes = 16 << 20, 16 << 10

// host is a hypervisor with its gateway.
type host struct {
	*virttest.Daemon
	name    string
	gateway *harness.Daemon
}

// site has the VM web, which is protected on host a.
type site struct {
	t      *testing.T
	dir    string // with a short path
	binary string
	node   *harness.Daemon
	clones string // the address at which the node serves them
	a, b   *host

	files     int
	image     string // the VM's current one
	content   []byte
	states    map[[sha256.Size]byte]bool // that the disk has had
	snapshots []string
}

func newSite(t *testing.T) *site {
	testenv.Need(t, "qemu-img", "qemu-nbd")
	binary, err := harness.Build(t.Context())
	s := &site{t: t, dir: virttest.Dir(t), binary: binary, content: make([]byte, diskBytes)}
	s.must(err)
	address := testenv.Address(t)
	s.clones = testenv.Address(t)
	s.run(binary, "cluster", "init", "--out", s.path("certs"), "--nodes", "p1", "--gateways", "a,b")
	s.node = s.start(s.spec("p1", "provider", "--listen", address, "--serve-nbd", s.clones, "--bootstrap", "--replicas", "1"))
	s.a, s.b = &host{name: "a"}, &host{name: "b"}

	for _, h := range []*host{s.a, s.b} {
		h.Daemon = virttest.Start(t)
		h.gateway = s.start(s.spec(h.name, "gateway", "--providers", address, "--nbd", "off", "--iscsi", "off"))
	}

	_, _ = rand.NewChaCha8([32]byte{}).Read(s.content) // never fails
	s.states = map[[sha256.Size]byte]bool{sha256.Sum256(s.content): true}
	const halt = 0xf4
	s.must(os.WriteFile(s.path("rom"), bytes.Repeat([]byte{halt}, 128<<10), 0o600))
	s.must(os.Mkdir(s.path("standby"), 0o700))
	s.image = s.file(s.content)
	s.boot(s.a, inFile(s.image))
	s.weir(s.b.gateway, s.protect(s.b, "--all", "--once")...)
	s.weir(s.a.gateway, s.protect(s.a, "web", "--every", "1h", "--standby", s.path("standby"))...)
	s.checkProtected(s.a)
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) path(name string) string { return filepath.Join(s.dir, name) }

func (s *site) newPath() string {
	s.files++
	return s.path(fmt.Sprint(s.files))
}

func (s *site) file(content []byte) string {
	path := s.newPath()
	s.must(os.WriteFile(path, content, 0o600))
	return path
}

func (s *site) spec(name string, args ...string) harness.Spec {
	s.t.Cleanup(func() {
		if log, _ := os.ReadFile(s.path(name + ".log")); s.t.Failed() {
			s.t.Logf("end of the log of %s:\n%s", name, log[max(0, len(log)-4000):])
		}
	})

	return harness.Spec{
		Binary:  s.binary,
		MayFail: true,
		Data:    s.path(name),
		Log:     s.path(name + ".log"),
		Args:    append(args, "--certs", s.path("certs/"+name), "--admin", "127.0.0.1:0"),
	}
}

func (s *site) start(spec harness.Spec) *harness.Daemon {
	d, err := spec.Start(s.t.Context())
	s.must(err)
	s.t.Cleanup(func() {
		if d.Alive() {
			s.must(d.Stop())
		}
	})
	return d
}

func (s *site) run(args ...string) string {
	s.t.Helper()
	out, err := harness.Run(s.t.Context(), args...)
	s.must(err)
	return out
}

func (s *site) command(d *harness.Daemon, args []string) []string {
	return slices.Concat([]string{s.binary}, args, []string{"--admin", d.Addresses.Admin})
}

func (s *site) weir(d *harness.Daemon, args ...string) string {
	s.t.Helper()
	return s.run(s.command(d, args)...)
}

func (s *site) refused(d *harness.Daemon, want string, args ...string) {
	s.t.Helper()
	if out, err := harness.Run(s.t.Context(), s.command(d, args)...); err == nil || !strings.Contains(out+err.Error(), want) {
		s.t.Fatalf("weir %v printed %q (%v), want a refusal with %q", args, out, err, want)
	}
}

func (s *site) protect(h *host, args ...string) []string {
	return append([]string{"protect", "vm", "--libvirt", h.URI, "--scratch", s.dir + ":64M"}, args...)
}

func (s *site) join() { s.weir(s.node, "cluster", "site", "home", "a", "b") }

func inFile(path string) string { return "<disk type='file'><source file='" + path + "'/>" }

// boot defines and starts the VM. disk is the start of its disk's element.
func (s *site) boot(h *host, disk string) {
	h.Define(s.t, fmt.Sprintf(`<domain type='qemu'><name>web</name><uuid>0123456789abcdef0123456789abcdef</uuid><memory unit='MiB'>16</memory>
<os><type arch='x86_64' machine='pc'>hvm</type><loader type='rom'>%s</loader></os>
<devices>%s<driver type='raw'/><target dev='vda'/></disk><memballoon model='none'/></devices></domain>`, s.path("rom"), disk))
	h.Virsh(s.t, "start", "web")
}

func (s *site) write(h *host) {
	n := len(s.states)
	h.Virsh(s.t, "qemu-monitor-command", "web", "--hmp", fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "write -q -f -P %d %d %d"`, n, n*4*writeBytes, writeBytes))
	copy(s.content[n*4*writeBytes:], bytes.Repeat([]byte{byte(n)}, writeBytes))
	s.states[sha256.Sum256(s.content)] = true
}

// migrate moves the running VM, with a write that no round has seen.
func (s *site) migrate(from, to *host, copyDisk bool, flags ...string) {
	s.write(from)
	args := []string{"migrate", "web", to.URI, "--live", "--unsafe", "--persistent", "--migrateuri", "unix://" + s.newPath()}
	if copyDisk {
		image := s.file(make([]byte, diskBytes))
		xml := s.file([]byte(strings.ReplaceAll(from.Virsh(s.t, "dumpxml", "web", "--migratable"), s.image, image)))
		s.image, args = image, append(args, "--copy-storage-all", "--xml", xml, "--persistent-xml", xml, "--disks-uri", "unix://"+s.newPath())
	}
	from.Virsh(s.t, append(args, flags...)...)
}

// await waits for a status of a daemon.
func (s *site) await(d *harness.Daemon, state string, reached func(api.Status) bool) {
	s.t.Helper()
	testenv.Eventually(s.t, state, func() error {
		st, err := d.Client.Status(s.t.Context())
		if err == nil && !reached(st) {
			time.Sleep(200 * time.Millisecond) // a status is expensive
			err = fmt.Errorf("health %+v, machines %+v, unprotected %+v, alerts %+v", st.Health, st.Protections(), st.UnprotectedVMs, st.Alerts)
		}
		return err
	})
	testenv.Progress(s.t, "%s", state)
}

func (s *site) awaitReport(h *host, text string) {
	s.t.Helper()
	s.await(h.gateway, h.name+" reports: "+text, func(st api.Status) bool {
		return slices.ContainsFunc(st.UnprotectedVMs, func(u api.UnprotectedVM) bool { return strings.Contains(u.Reason, text) })
	})
}

// checkProtected waits until h protects the VM with its original interval, and checks that a new
// snapshot has a new write. It returns the bytes that the group has sent and received.
func (s *site) checkProtected(h *host) (sent, received float64) {
	s.t.Helper()
	s.await(h.gateway, h.name+" protects the VM", func(st api.Status) bool {
		list := st.Protections()
		return len(list) == 1 && list[0].State == api.ProtectionActive && list[0].Every == 3600
	})

	s.write(h)
	name := fmt.Sprint("s", len(s.snapshots))
	_, err := h.gateway.Client.CreateSnapshot(s.t.Context(), "web", name)
	s.must(err)
	s.snapshots = append(s.snapshots, name)
	sent, err = h.gateway.Metric(s.t.Context(), "weir_wire_bytes_total", map[string]string{"group": "web", "direction": "sent"})
	s.must(err)
	received, err = h.gateway.Metric(s.t.Context(), "weir_wire_bytes_total", map[string]string{"group": "web", "direction": "received"})
	s.must(err)

	if !bytes.Equal(s.export(name), s.content) {
		s.t.Fatalf("snapshot %s differs from the VM's disk", name)
	}
	return sent, received
}

// checkAdopted is like checkProtected, and also checks that the disk has not crossed the link.
func (s *site) checkAdopted(h *host) {
	s.t.Helper()
	sent, received := s.checkProtected(h)
	s.t.Logf("adoption of %d bytes of random data: %.0f bytes sent, %.0f received", diskBytes, sent, received)
	if sent+received > diskBytes/100 {
		s.t.Errorf("more than 1%% of the data has crossed the link")
	}
	if left, _ := filepath.Glob(filepath.Join(h.gateway.Data, "groups", "web.*")); len(left) > 0 {
		s.t.Errorf("left over: %v", left)
	}
}

func (s *site) awaitDropped(h *host) {
	s.t.Helper()
	s.await(h.gateway, h.name+" has deleted its copy", func(st api.Status) bool {
		left, _ := filepath.Glob(filepath.Join(h.gateway.Data, "*", "web*"))
		return len(left) == 0 && st.Health.State == api.HealthOK
	})
}

func (s *site) export(point string) []byte {
	s.t.Helper()
	path := s.newPath() + ".raw"
	s.weir(s.node, "snapshot", "export", "web-vda@"+point, path)
	content, err := os.ReadFile(path)
	s.must(errors.Join(err, os.Remove(path)))
	return content
}

// checkHistory checks that the group has all snapshots, and that every other point since the first
// one is a state that the disk has had.
func (s *site) checkHistory(h *host) {
	s.t.Helper()
	list, err := client.Do(s.t.Context(), h.gateway.Client, calls.ListSnapshots, calls.ListSnapshotsIn{Group: "web"})
	s.must(err)
	slices.SortFunc(list.Items, func(a, b api.Snapshot) int { return cmp.Compare(a.Point.End, b.Point.End) })

	named := 0
	for _, p := range list.Items {
		if slices.Contains(s.snapshots, p.Name) {
			named++
		} else if named > 0 && !s.states[sha256.Sum256(s.export(fmt.Sprint(p.Point.End)))] {
			s.t.Errorf("point %d is no state that the disk has had", p.Point.End)
		}
	}

	s.t.Logf("%d points", len(list.Items))
	if named != len(s.snapshots) {
		s.t.Errorf("the group has %d of the snapshots %v", named, s.snapshots)
	}
}

func (s *site) checkStandby(h *host) {
	s.t.Helper()
	s.weir(h.gateway, "wait", "web-vda")
	if got, err := os.ReadFile(s.path("standby/web-vda.raw")); err != nil || !bytes.Equal(got, s.content) {
		s.t.Errorf("the standby disk differs from the VM's disk (%v)", err)
	}
}
