package site

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const node = "p1"

// host is a libvirt daemon.
type host struct {
	*virttest.Daemon
	gateway string // the name of the gateway beside it
}

// lab holds the things that are too expensive to create for each sequence.
type lab struct {
	binary                 string
	first, second, standby *host
	udev                   *udev  // nil without root
	encrypted              []byte // a LUKS image of zeros, once one was needed
	totals                 totals
}

func newLab(t *testing.T) *lab {
	testenv.Need(t, "qemu-img", "qemu-io", "qemu-nbd")
	binary, err := harness.Build(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	var setting string
	if *isolated {
		setting = virttest.Bridges(t, bridgePorts, bridges...)
	}

	return &lab{
		binary:  binary,
		udev:    startUdev(t),
		first:   &host{virttest.Start(t, setting), "gw1"},
		second:  &host{virttest.Start(t, setting), "gw2"},
		standby: &host{virttest.Start(t, setting), "dr"},
	}
}

func (l *lab) hosts() []*host { return []*host{l.first, l.second, l.standby} }

func (l *lab) sources() []*host { return []*host{l.first, l.second} }

func (h *host) removeVMs(t *testing.T) {
	for _, id := range strings.Fields(h.Virsh(t, "list", "--uuid")) {
		_, _ = h.TryVirsh("destroy", id) // the domains with which a gateway opens disks end by themselves
	}
	for _, id := range strings.Fields(h.Virsh(t, "list", "--uuid", "--all", "--persistent")) {
		h.Virsh(t, "undefine", id, "--managed-save", "--snapshots-metadata", "--checkpoints-metadata", "--keep-nvram")
	}
}

// site is the cluster and the VMs of one sequence. Only the test's goroutine uses it.
type site struct {
	*lab
	t       *testing.T
	rand    *rand.Rand
	dir     string
	sockets string // a directory with a short path
	numbers int    // the latest result of number
	daemons map[string]*harness.Daemon
	vms     []*vm // without the retired ones

	provider string            // the address of the node
	portals  map[string]portal // by gateway

	dueChanges []int    // indexes of inventoryChanges
	usedNames  []string // by createVM
}

// newSite starts the node, and a gateway on each host. The flags are for the first gateway.
func newSite(t *testing.T, l *lab, flags ...string) *site {
	s := &site{
		lab:     l,
		t:       t,
		rand:    testenv.Rand(t),
		dir:     t.TempDir(),
		sockets: virttest.Dir(t),
		daemons: map[string]*harness.Daemon{},
	}
	t.Cleanup(s.close)

	s.must(os.Mkdir(s.named("disks"), 0o700))
	s.tool(s.binary, "cluster", "init", "--out", s.named("certs"), "--nodes", node, "--gateways", "gw1,gw2,dr,"+sanGateway)
	s.provider = testenv.Address(t)
	s.portals = map[string]portal{}
	config := s.file("yaml", fmt.Appendf(nil, "hypervisors: {kvm1: {libvirt: %q}}\ndisk_places: [%q]\nalerts: {rules: {two_copies: {for: 1s}}}\n", s.standby.URI, s.named("disks")))
	// The tests examine earlier points, so no rule may delete one.
	s.launch(node, "provider", "--bootstrap", "--replicas", "1", "--keep-last", "-1", "--listen", s.provider, "--serve-nbd", testenv.Address(t), "--config", config)

	for _, h := range s.hosts() {
		s.launchGateway(h.gateway, flags...)
		s.protectOn(h, "--all", "--once") // the gateway learns where its libvirt is
		flags = nil
	}

	s.weir(node, "cluster", "site", "home", "gw1", "gw2")
	s.weir(node, "cluster", "site", "standby", "dr", "--node", node)
	return s
}

func (s *site) close() {
	for name, d := range s.daemons {
		if s.t.Failed() {
			s.t.Logf("end of the log of %s:\n%s", name, d.LogTail())
		}
		if d.Client.Close(); d.Alive() {
			if err := d.Stop(); err != nil {
				s.t.Error(err)
			}
		}
	}

	for _, h := range s.hosts() {
		h.removeVMs(s.t)
	}
}

// morningZone is a time zone in which the nightly drill of a drafted plan is many hours away.
var morningZone = fmt.Sprintf("Etc/GMT%+d", time.Now().UTC().Hour()-11)

func (s *site) launch(name string, args ...string) {
	d, err := harness.Spec{
		Binary:  s.binary,
		Args:    append(args, "--admin", "127.0.0.1:0", "--certs", s.named("certs/"+name)),
		Data:    s.named(name),
		Log:     s.named(name + ".log"),
		Env:     []string{"XDG_CACHE_HOME=" + s.named("cache"), "GOGC=400", "TZ=" + morningZone},
		MayFail: true,
	}.Start(s.t.Context())
	s.must(err)
	s.daemons[name] = d
}

func (s *site) launchGateway(name string, flags ...string) {
	at := portal{iscsi: testenv.Address(s.t), nbd: testenv.Address(s.t)}
	s.portals[name] = at
	s.launch(name, append([]string{"gateway", "--providers", s.provider, "--nbd", at.nbd, "--iscsi", at.iscsi}, flags...)...)
}

func (s *site) restart(daemon string) {
	s.kill(daemon)
	s.boot(daemon)
}

func (s *site) kill(daemon string) {
	s.log("kill", daemon)
	s.totals.kills++
	s.must(s.daemons[daemon].Kill())
}

// boot starts a daemon unless it runs.
func (s *site) boot(daemon string) {
	if d := s.daemons[daemon]; !d.Alive() {
		d.Client.Close()
		d, err := d.Restart(s.t.Context())
		s.must(err)
		s.daemons[daemon] = d
	}
}

func (s *site) killLibvirt(h *host) {
	for _, v := range s.vms {
		if v.host == h {
			defer v.suspendGuest()()
			v.unclear = !v.running
		} else if v.home == h && v.away() {
			v.absence.unclear = true
		}
	}
	s.log("kill the libvirtd of", h.gateway)
	s.totals.kills++
	h.Restart(s.t)
}

func (s *site) api(daemon string) *client.Client { return s.daemons[daemon].Client }

// result is the outcome of a command.
type result struct {
	out string
	err error
}

// begin starts a command of weir at a daemon.
func (s *site) begin(daemon string, args ...string) chan result {
	s.log(daemon+"$ weir", args...)
	done := make(chan result, 1)
	ctx, cancel := context.WithTimeout(s.t.Context(), *patience)
	go func() {
		defer cancel()
		out, err := harness.Run(ctx, slices.Concat([]string{s.binary}, args, []string{"--data", s.named(daemon)})...)
		done <- result{out, err}
	}()
	return done
}

// weir runs a command that must succeed.
func (s *site) weir(daemon string, args ...string) string {
	s.t.Helper()
	r := <-s.begin(daemon, args...)
	s.must(r.err)
	return r.out
}

// repeat runs a command until it succeeds, which it need not do at once after a kill.
func (s *site) repeat(daemon string, args ...string) {
	s.t.Helper()
	s.await("the repeated command succeeds", func() error { return (<-s.begin(daemon, args...)).err })
}

func (s *site) protectOn(h *host, args ...string) {
	s.t.Helper()
	s.weir(h.gateway, slices.Concat([]string{"protect", "vm"}, args, []string{"--libvirt", h.URI, "--scratch", h.Dir + ":64M"})...)
}

// await is like testenv.Eventually, but polls slowly, because its checks are expensive for the
// daemons.
func (s *site) await(state string, check func() error) {
	s.t.Helper()
	for began := time.Now(); ; time.Sleep(min(50*time.Millisecond+time.Since(began)/5, 2*time.Second)) {
		if err := check(); err == nil {
			return
		} else if time.Since(began) > *patience || s.t.Failed() {
			s.t.Fatalf("waited in vain until %s: %v", state, err)
		}
	}
}

func (s *site) log(what string, args ...string) {
	testenv.Progress(s.t, "%s %s %s", time.Now().Format("15:04:05.0"), what, strings.ReplaceAll(strings.Join(args, " "), s.dir+"/", ""))
}

func (s *site) oneIn(n int) bool { return s.rand.IntN(n) == 0 }

func (s *site) oneOf(words ...string) string { return pick(s, words) }

func pick[T any](s *site, from []T) T { return from[s.rand.IntN(len(from))] }

func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(other T) bool { return other == item })
}

func (s *site) vmsWhere(wanted func(*vm) bool) []*vm {
	return slices.DeleteFunc(slices.Clone(s.vms), func(v *vm) bool { return !wanted(v) })
}

// anyVM returns a VM that is not a template.
func (s *site) anyVM() *vm { return pick(s, s.vmsWhere(func(v *vm) bool { return !v.template })) }

// number returns a number that it has not returned before.
func (s *site) number() int {
	s.numbers++
	return s.numbers
}

func (s *site) named(name string) string { return filepath.Join(s.dir, name) }

// path returns a new name for a file.
func (s *site) path(extension string) string { return s.named(fmt.Sprint(s.number(), ".", extension)) }

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) coin() bool { return s.rand.IntN(2) == 0 }

func (s *site) upTo(limit time.Duration) time.Duration {
	return time.Duration(s.rand.Float64() * float64(limit))
}

func (s *site) tool(args ...string) string {
	s.t.Helper()
	out, err := harness.Run(s.t.Context(), args...)
	s.must(err)
	return strings.TrimSpace(out)
}

func (s *site) socket() string { return filepath.Join(s.sockets, filepath.Base(s.path("socket"))) }

func (s *site) file(extension string, data []byte) string {
	path := s.path(extension)
	s.must(os.WriteFile(path, data, 0o600))
	return path
}

func (s *site) read(path string) []byte {
	data, err := os.ReadFile(path)
	s.must(err)
	return data
}

func (s *site) randomCells(n int) cells {
	c := make(cells, n)
	for i := range n / 2 {
		c[i] = byte(s.rand.Uint32())
	}
	return c
}

func (s *site) image(format string, content cells, options ...string) string {
	if format == "raw" {
		return s.file(format, content.bytes())
	}
	path := s.path(format)
	s.tool(append(append([]string{"qemu-img", "convert", "-f", "raw", "-O", format}, options...), s.file("raw", content.bytes()), path)...)
	return path
}
