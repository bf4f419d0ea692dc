package system

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// failbackHost is a libvirt daemon with its gateway.
type failbackHost struct {
	*harness.Daemon
	name    string
	libvirt *virttest.Daemon
}

// failbackSites is a home host gw1, and a standby host with node p1 and gateway dr.
type failbackSites struct {
	t             *testing.T
	ctx           context.Context
	dir, disks    string // disks has the standby disks
	address       string // of the node, for gateways
	node          *harness.Daemon
	home, standby *failbackHost
}

// startFailbackSites starts the daemons. link, which may be nil, returns the address of a proxy for
// the node.
func startFailbackSites(t *testing.T, ctx context.Context, link func(address string) string) *failbackSites {
	testenv.Need(t, "qemu-img", "qemu-nbd")
	listen := testenv.Address(t)
	s := &failbackSites{t: t, ctx: ctx, dir: t.TempDir(), disks: t.TempDir(), address: listen}
	if link != nil {
		s.address = link(listen)
	}

	run(t, ctx, weirBinary, "cluster", "init", "--out", filepath.Join(s.dir, "certs"), "--nodes", "p1", "--gateways", "gw1,gw2,dr")
	libvirt := virttest.Start(t)
	config := s.file("p1.yaml", fmt.Appendf(nil, "hypervisors: {kvm1: {libvirt: %q}}\ndisk_places: [%q]\n", libvirt.URI, s.disks))
	s.node = s.start("p1", "provider", "--config", config, "--listen", listen, "--advertise", s.address, "--bootstrap", "--replicas", "1", "--serve-nbd", testenv.Address(t))
	s.standby, s.home = s.addHost("dr", libvirt), s.addHost("gw1", virttest.Start(t))
	s.weir(s.node, "cluster", "site", "standby", "dr", "--node", "p1")
	return s
}

func (s *failbackSites) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *failbackSites) file(name string, content []byte) string {
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, content, 0o600))
	return path
}

func (s *failbackSites) start(name string, args ...string) *harness.Daemon {
	return start(s.t, s.ctx, harness.Spec{
		Binary: weirBinary,
		Args:   append(args, "--certs", filepath.Join(s.dir, "certs", name), "--admin", "127.0.0.1:0"),
		Data:   filepath.Join(s.dir, name),
		Log:    filepath.Join(s.dir, name+".log"),
	})
}

func (s *failbackSites) addHost(name string, libvirt *virttest.Daemon) *failbackHost {
	h := &failbackHost{s.start(name, "gateway", "--providers", s.address, "--nbd", "127.0.0.1:0", "--iscsi", "off"), name, libvirt}
	s.protect(h, "--all", "--once") // the gateway learns where its libvirt is
	return h
}

func (s *failbackSites) weir(d *harness.Daemon, args ...string) string {
	s.t.Helper()
	return weir(s.t, s.ctx, d, args...)
}

func (s *failbackSites) protect(h *failbackHost, args ...string) {
	s.t.Helper()
	s.weir(h.Daemon, append([]string{"protect", "vm", "--libvirt", h.libvirt.URI, "--scratch", h.libvirt.Dir + ":256M"}, args...)...)
}

func (s *failbackSites) setPlan(steps string) {
	s.weir(s.node, "recovery", "set", s.file("shop.yaml", []byte("name: shop\non: kvm1\nsteps: "+steps+"\n")))
}

// awaitProtected waits until a host has committed a round of each machine.
func (s *failbackSites) awaitProtected(h *failbackHost, machines ...string) {
	s.t.Helper()
	for _, name := range machines {
		testenv.Eventually(s.t, h.name+" protects "+name, func() error {
			p, err := client.Do(s.ctx, h.Client, calls.GetProtection, calls.OfMachine{Machine: name})
			if err != nil || p.State != api.ProtectionActive || h != s.standby && p.StandbyState != "ready" {
				st, _ := h.Client.Status(s.ctx)
				err = fmt.Errorf("%+v, %v; unprotected: %+v", p, err, st.UnprotectedVMs)
			}
			return err
		})
	}

	testenv.Progress(s.t, "%s protects %s", h.name, machines)
}

// failback runs weir failback, which must end at a stage.
func (s *failbackSites) failback(d *harness.Daemon, stage string, args ...string) (r api.FailbackRun) {
	s.t.Helper()
	out := s.weir(d, append([]string{"failback", "--json"}, args...)...)
	if s.must(json.Unmarshal([]byte(out), &r)); r.Stage != stage {
		s.t.Fatalf("weir failback %s: want the stage %s:\n%s", args, stage, out)
	}
	testenv.Progress(s.t, "weir failback %s: %s, downtime %.2f s", args, stage, r.Downtime)
	return r
}

// expectAsBefore checks that the daemons are healthy, and that nothing but the standby disks is
// left of a failover.
func (s *failbackSites) expectAsBefore(volumes int) {
	t := s.t
	t.Helper()

	for _, d := range []*harness.Daemon{s.node, s.home.Daemon, s.standby.Daemon} {
		testenv.Eventually(t, d.Data+" is healthy", func() error {
			st, err := d.Client.Status(s.ctx)
			if err == nil && (st.Health.State != api.HealthOK || d == s.standby.Daemon && len(st.Volumes) > 0) {
				err = fmt.Errorf("%+v, with %d volumes", st.Health, len(st.Volumes))
			}
			if err == nil && d == s.node && (len(st.Disks) != volumes || slices.ContainsFunc(st.Disks, func(d api.Disk) bool { return d.State != "clean" || d.Policy == "resync" })) {
				err = fmt.Errorf("standby disks %+v", st.Disks)
			}
			return err
		})
	}

	if domains := s.standby.libvirt.Virsh(t, "list", "--all", "--name"); domains != "" {
		t.Errorf("the standby host still has %s", domains)
	}
	if clones, err := s.node.Client.Clones(s.ctx); len(clones) > 0 || err != nil {
		t.Errorf("clones %+v, %v", clones, err)
	}
	if pins := s.weir(s.node, "pin", "list"); strings.Contains(pins, "failback") {
		t.Errorf("pins:\n%s", pins)
	}

	for _, pattern := range []string{filepath.Join(s.disks, "*failover*"), filepath.Join(s.disks, "*saved*"), filepath.Join(s.dir, "*", "groups", "*branch*")} {
		if left, _ := filepath.Glob(pattern); left != nil {
			t.Errorf("left behind: %q", left)
		}
	}

	s.weir(s.node, "recovery", "check", "shop")
}

// tinyVM has one disk with vmtest.BootSector. A raw file holds the content that the disk must have.
type tinyVM struct {
	*failbackSites
	name, image, model string
	shutdowns          byte
}

// addVM starts and protects a VM at home. Its disk has data after the first MiB.
func (s *failbackSites) addVM(name, format string, size int64, data []byte) *tinyVM {
	v := &tinyVM{
		failbackSites: s,
		name:          name,
		image:         filepath.Join(s.home.libvirt.Dir, name+"."+format),
		model:         s.file(name+".model", slices.Concat(vmtest.BootSector(), make([]byte, 1<<20-512), data)),
	}

	s.must(os.Truncate(v.model, size))
	run(s.t, s.ctx, "qemu-img", "convert", "-f", "raw", "-O", format, v.model, v.image)
	s.home.libvirt.Define(s.t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><title>the original</title><memory unit='MiB'>32</memory><os><type>hvm</type></os>
<features><acpi/></features><devices><disk type='file'><driver type='%s'/><source file='%s'/><target dev='vda'/></disk></devices></domain>`, name, format, v.image))
	stage := stopwatch(s.t)
	s.home.libvirt.Virsh(s.t, "start", name)
	stage("virsh start, which is part of any downtime")
	s.protect(s.home, name, "--standby", s.disks)
	return v
}

// domainAt returns the VM's name on a host.
func (v *tinyVM) domainAt(h *failbackHost) string {
	for _, name := range strings.Fields(h.libvirt.Virsh(v.t, "list", "--all", "--name")) {
		if strings.HasSuffix(name, v.name) {
			return name
		}
	}
	return v.name
}

// write writes through the VM's QEMU on a host, and to a model.
func (v *tinyVM) write(h *failbackHost, model string, off int64, data []byte) {
	v.t.Helper()
	for _, command := range []string{fmt.Sprintf("write -s %s %d %d", v.file("data", data), off, len(data)), "flush"} {
		h.libvirt.Virsh(v.t, "qemu-monitor-command", v.domainAt(h), "--hmp", fmt.Sprintf("qemu-io -d virtio-disk0/virtio-backend %q", command))
	}
	v.note(model, off, data)
}

func (v *tinyVM) note(model string, off int64, data []byte) {
	f, err := os.OpenFile(model, os.O_WRONLY, 0)
	v.must(err)
	defer f.Close()
	_, err = f.WriteAt(data, off)
	v.must(err)
}

// expectHome checks that the VM runs at home with all its writes, including those of one more clean
// shutdown. Kills may cause several.
func (v *tinyVM) expectHome() {
	v.t.Helper()
	sectors := filepath.Join(v.dir, "sectors")
	run(v.t, v.ctx, "qemu-img", "dd", "-U", "if="+v.image, "of="+sectors, "bs=1024", "count=1")
	content, err := os.ReadFile(sectors)
	v.must(err)

	if state := v.home.libvirt.Virsh(v.t, "domstate", v.name); state != "running" || content[vmtest.ShutdownCounter] <= v.shutdowns {
		v.t.Errorf("at home, %s is %s, and has counted %d shutdowns after %d", v.name, state, content[vmtest.ShutdownCounter], v.shutdowns)
	}

	v.shutdowns = content[vmtest.ShutdownCounter]
	v.note(v.model, vmtest.ShutdownCounter, []byte{v.shutdowns})
	v.expectEqual(v.image, v.model)
	v.expectEqual(filepath.Join(v.disks, v.name+"-vda.raw"), v.model)
}

func (s *failbackSites) expectEqual(image, model string) {
	s.t.Helper()
	run(s.t, s.ctx, "qemu-img", "compare", "-U", "-F", "raw", image, model)
}

// textBlocks returns 64 KiB that repeat a text.
func textBlocks(text ...any) []byte { return bytes.Repeat(fmt.Append(nil, text...), 64<<10)[:64<<10] }
