//weir:race-soak-only

package restore

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// link is the connection between the two sites.
type link struct {
	up, down atomic.Int64 // bytes to and from the node, including TLS
	hook     atomic.Pointer[func()]
}

type linkConn struct {
	net.Conn
	link *link
}

func (c linkConn) Write(p []byte) (int, error) {
	c.link.pass(&c.link.up, len(p))
	return c.Conn.Write(p)
}

func (c linkConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.link.pass(&c.link.down, n)
	return n, err
}

func (l *link) pass(counter *atomic.Int64, n int) {
	counter.Add(int64(n))
	if hook := l.hook.Load(); hook != nil {
		(*hook)()
	}
}

func (l *link) total() int64 { return l.up.Load() + l.down.Load() }

// holdWhen stops the link before the first data for which reached is true, until resume is called.
func (l *link) holdWhen(reached func() bool) (held func() bool, resume func()) {
	var stopped atomic.Bool
	resumed := make(chan struct{})
	l.hook.Store(new(func() {
		if stopped.Load() || reached() {
			stopped.Store(true)
			<-resumed
		}
	}))

	return stopped.Load, sync.OnceFunc(func() {
		l.hook.Store(nil)
		close(resumed)
	})
}

// site is a provider node, a gateway, and possibly the VM web with a qcow2 disk and a raw disk.
type site struct {
	*vmtest.VM
	t             *testing.T
	dir, binary   string
	address       string // of the link
	node, gateway *harness.Daemon
	link          link
}

func startSite(t *testing.T) *site {
	binary, err := harness.Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return startSiteOf(t, binary)
}

// startSiteOf starts a site with the given program. nodeEnv is added to the environment of the node.
func startSiteOf(t *testing.T, binary string, nodeEnv ...string) *site {
	s, node := &site{t: t, dir: t.TempDir(), binary: binary}, testenv.Address(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)

	proxy := harness.NewProxy(listener, func(ctx context.Context) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", node)
		return linkConn{c, &s.link}, err
	})
	t.Cleanup(func() { proxy.Close() })

	_, err = harness.Run(t.Context(), binary, "cluster", "init", "--out", filepath.Join(s.dir, "certs"), "--nodes", "p1", "--gateways", "gw,gw2")
	s.must(err)
	s.address = proxy.Addr()
	// The tests examine earlier points, so no rule may delete one.
	spec := s.spec("p1", "provider", "--listen", node, "--advertise", s.address, "--bootstrap", "--replicas", "1", "--keep-last", "-1", "--serve-nbd", "127.0.0.1:0")
	spec.Env = append(spec.Env, nodeEnv...)
	s.node = s.start(spec)
	s.gateway = s.startGateway("gw")
	return s
}

func (s *site) spec(name string, args ...string) harness.Spec {
	return harness.Spec{
		Binary: s.binary,
		Data:   filepath.Join(s.dir, name),
		Log:    filepath.Join(s.dir, name+".log"),
		Args:   append(args, "--certs", filepath.Join(s.dir, "certs", name), "--admin", "127.0.0.1:0"),
	}
}

func (s *site) startGateway(name string) *harness.Daemon {
	return s.start(s.spec(name, "gateway", "--providers", s.address, "--nbd", "127.0.0.1:0", "--iscsi", "off"))
}

func (s *site) start(spec harness.Spec) *harness.Daemon {
	s.t.Helper()
	d, err := spec.Start(s.t.Context())
	s.must(err)

	s.t.Cleanup(func() {
		if !d.Alive() {
			return
		}
		if err := d.Stop(); err != nil {
			s.t.Error(err)
		}
		if s.t.Failed() {
			s.t.Logf("end of %s:\n%s", spec.Log, d.LogTail())
		}
	})
	return d
}

// disks is the content of the VM.
type disks [2][]byte

func (c disks) equal(other disks) bool { return slices.EqualFunc(c[:], other[:], bytes.Equal) }

func random(seed byte, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

// text returns rows that compress to about a quarter.
func text(seed uint64, n int) (b []byte) {
	for rng := rand.New(rand.NewPCG(seed, 0)); len(b) < n; {
		b = fmt.Appendf(b, "order %d of customer %d is %s\n", len(b), rng.IntN(1e6), []string{"open", "paid", "shipped"}[rng.IntN(3)])
	}
	return b[:n]
}

// protect creates the VM, which stays off, and takes the snapshot good of it. Later rounds run only
// on request.
func (s *site) protect(c disks) {
	s.VM = vmtest.New(s.t, vmtest.Options{
		Name:    "web",
		Libvirt: virttest.Start(s.t),
		Formats: []string{"qcow2", "raw"},
		Size:    int64(len(c[0])),
		UEFI:    true,
	})
	s.fill(c)
	s.keepCopy("full")
	s.await("the first copy is complete", func(p api.Protection) bool { return p.Point != nil })
	s.weir("snapshot", "create", "web-hda@good")
}

// keepCopy protects the VM with a mode of --local-copy.
func (s *site) keepCopy(mode string) {
	s.weir("protect", "vm", "web", "--libvirt", s.Libvirt.URI, "--scratch", s.Scratch+":64M", "--every", "1h", "--local-copy", mode)
}

func (s *site) fill(c disks) {
	raw := filepath.Join(s.dir, "raw")
	s.must(os.WriteFile(raw, c[0], 0o600))
	s.Tool("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, s.Images[0])
	s.must(os.WriteFile(s.Images[1], c[1], 0o600))
}

// change gives the VM new content, as a run on this host would.
func (s *site) change(c disks) {
	s.fill(c)
	s.Start()
	s.Stop()
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) try(d *harness.Daemon, args ...string) (string, error) {
	return harness.Run(s.t.Context(), slices.Concat([]string{s.binary}, args, []string{"--admin", d.Addresses.Admin})...)
}

func (s *site) weir(args ...string) string {
	s.t.Helper()
	out, err := s.try(s.gateway, args...)
	s.must(err)
	return out
}

// refused runs weir restore at a daemon, and expects an error with the text.
func (s *site) refused(d *harness.Daemon, text string, args ...string) {
	s.t.Helper()
	if out, err := s.try(d, append([]string{"restore"}, args...)...); err == nil || !strings.Contains(out+err.Error(), text) {
		s.t.Errorf("weir restore %v: %v\n%s\nwant a refusal with %q", args, err, out, text)
	}
}

func restoreTo(point string) calls.RestoreMachineIn {
	return calls.RestoreMachineIn{OfMachine: calls.OfMachine{Machine: "web"}, Body: api.MachineRestore{Point: point}}
}

func (s *site) await(state string, reached func(api.Protection) bool) {
	s.t.Helper()
	testenv.Eventually(s.t, state, func() error {
		p, err := client.Do(s.t.Context(), s.gateway.Client, calls.GetProtection, calls.OfMachine{Machine: "web"})
		if err == nil && !reached(p) {
			err = fmt.Errorf("state %s: %s", p.State, p.Reason)
		}
		return err
	})
}

func (s *site) records() []string {
	names, _ := filepath.Glob(filepath.Join(s.gateway.Data, "restores", "*.json*"))
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(strings.TrimSuffix(name, ".backup"), ".json") })
}

// awaitEnd waits until the provider has the result of the restore.
func (s *site) awaitEnd() {
	s.t.Helper()
	testenv.Until(s.t, "the record of the restore is removed", func() bool { return len(s.records()) == 0 })
}

func (s *site) read(path string) []byte {
	s.t.Helper()
	if filepath.Ext(path) == ".qcow2" {
		raw := filepath.Join(s.dir, "raw")
		s.Tool("qemu-img", "convert", "--force-share", "-f", "qcow2", path, raw)
		path = raw
	}
	data, err := os.ReadFile(path)
	s.must(err)
	return data
}

// content returns the disks with which libvirt would start a VM.
func (s *site) content(domain string) disks {
	s.t.Helper()
	list := strings.Fields(s.Libvirt.Virsh(s.t, "domblklist", domain))
	return disks{s.read(list[1]), s.read(list[3])}
}

func (s *site) want(domain string, c disks) {
	s.t.Helper()
	if !s.content(domain).equal(c) {
		s.t.Fatalf("VM %s has the wrong content", domain)
	}
}

func (s *site) guarded() bool {
	return strings.Contains(s.Libvirt.Virsh(s.t, "domblklist", "web"), vm.GuardSuffix)
}

// states returns the state hashes of each recovery point, newest first, and by the names of the
// snapshots.
func (s *site) states() (all []string, named map[string]string) {
	points, err := s.gateway.Client.Snapshots(s.t.Context(), "web")
	s.must(err)

	named = map[string]string{}
	for _, p := range points {
		state := ""
		for _, v := range p.Volumes {
			if v.Name != "web-uefi" { // The points of release 0.4.0 lack the firmware.
				state += v.State
			}
		}
		all, named[p.Name] = append(all, state), state
	}

	return all, named
}

// wantNewest waits for the end of the restore, and checks that the newest point equals a snapshot.
func (s *site) wantNewest(snapshot string) {
	s.t.Helper()
	s.awaitEnd()
	if all, named := s.states(); all[0] != named[snapshot] {
		s.t.Fatalf("the newest point differs from snapshot %s", snapshot)
	}
}
