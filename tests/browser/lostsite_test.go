package browser

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
	"github.com/weirstor/weir/tests/testenv/mailbox"
)

// A site of two hosts is protected, lost and brought back by pressing the main button of each page.
// libvirt and qemu-img confirm the results, and the incident sends at most six mails.
//
//weir:full-only
func TestLostSiteByMainButtons(t *testing.T) {
	need(t, "qemu-img", "qemu-nbd", "ip", "/usr/bin/python3")
	testenv.NeedRoot(t, "create a network namespace")
	ctx, cancel := context.WithTimeout(context.Background(), 4*scenarioTimeout)
	defer cancel()

	if harness.InHub() == nil {
		hubtest.Rerun(t, ctx, weirBinary)
		return
	}

	s := startLostSite(t, ctx)
	s.addVM(siteVM{name: "db", home: s.hosts[0], bridge: "lan", standbyBridge: "br20"})
	s.addVM(siteVM{name: "template", home: s.hosts[0], off: true})
	s.addVM(siteVM{name: "web", home: s.hosts[1], bridge: "dmz", standbyBridge: "dmz"})

	playWith(t, ctx, "lostsite", map[string]any{
		"base":   "http://" + s.node.Addresses.Admin,
		"mail":   filepath.Join(s.dir, "mail"),
		"setups": []string{setupURL(t, s.hosts[0].Daemon), setupURL(t, s.hosts[1].Daemon), setupURL(t, s.node)},
	},
		map[string]func(){
			"cut the power":      s.cutPower,
			"check the failover": s.checkFailover,
			"restore the power":  s.restorePower,
			"check the failback": s.checkFailback,
			"check the move":     s.checkMove,
		})
}

type siteHost struct {
	*harness.Daemon
	libvirt *virttest.Daemon
}

type siteVM struct {
	name                  string
	home                  *siteHost
	bridge, standbyBridge string
	off                   bool
	content               []byte // what its disk must hold
}

// lostSite is the source hosts kvm1 and kvm2, and a standby host with a node and a gateway.
type lostSite struct {
	t          *testing.T
	ctx        context.Context
	dir, disks string
	node       *harness.Daemon
	standby    *siteHost
	hosts      []*siteHost
	vms        []*siteVM
	box        *mailbox.Box
}

func startLostSite(t *testing.T, ctx context.Context) *lostSite {
	s := &lostSite{t: t, ctx: ctx, dir: t.TempDir(), disks: t.TempDir(), box: mailbox.Start(t)}
	setting, certs := virttest.Bridges(t, 1, "lan", "dmz", "br20"), filepath.Join(s.dir, "certs")
	libvirt := virttest.Start(t, setting)
	s.run(weirBinary, "cluster", "init", "--out", certs, "--nodes", "standby", "--gateways", "kvm1,kvm2,dr")
	config := s.file("node.yaml", fmt.Appendf(nil, "hypervisors: {standby: {libvirt: %q}}\ndisk_places: [%q]\n", libvirt.URI, s.disks))
	s.node = start(t, ctx, "standby", "provider", "--config", config, "--listen", "127.0.0.1:0", "--certs", filepath.Join(certs, "standby"),
		"--admin", "127.0.0.1:0", "--bootstrap", "--replicas", "1", "--serve-nbd", testenv.Address(t))

	host := func(name string, libvirt *virttest.Daemon) *siteHost {
		d := start(t, ctx, name, "gateway", "--providers", s.node.Addresses.Provider, "--certs", filepath.Join(certs, name),
			"--nbd", "127.0.0.1:0", "--iscsi", "off", "--admin", testenv.Address(t))
		// The host has no VM yet, so the gateway only learns where its libvirt is.
		s.weir(d, "protect", "vm", "--all", "--once", "--libvirt", libvirt.URI, "--scratch", libvirt.Dir+":256M")
		return &siteHost{d, libvirt}
	}

	s.standby, s.hosts = host("dr", libvirt), []*siteHost{host("kvm1", virttest.Start(t, setting)), host("kvm2", virttest.Start(t, setting))}
	s.weir(s.node, "cluster", "site", "standby", "dr", "--node", "standby")
	s.weir(s.node, "cluster", "defaults", "--standby", s.disks)
	_, err := client.Do(ctx, s.node.Client, calls.AddAlertReceiver, calls.With[api.ReceiverCreate]{Body: s.box.Receiver()})
	s.must(err)

	t.Cleanup(func() {
		for _, m := range s.box.Mails() {
			t.Logf("mail: %s\n%s", m.Subject, m.Body)
		}
	})
	return s
}

func (s *lostSite) must(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

func (s *lostSite) run(command ...string) {
	s.t.Helper()
	_, err := harness.Run(s.ctx, command...)
	s.must(err)
}

func (s *lostSite) weir(d *harness.Daemon, args ...string) {
	s.t.Helper()
	s.run(slices.Concat([]string{weirBinary}, args, []string{"--data", d.Data})...)
}

func (s *lostSite) file(name string, content []byte) string {
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, content, 0o600))
	return path
}

func (s *lostSite) addVM(v siteVM) {
	v.content = slices.Concat(vmtest.BootSector(), make([]byte, 8<<20-512))
	copy(v.content[1<<20:], v.name)
	image, nic := filepath.Join(v.home.libvirt.Dir, v.name+".qcow2"), ""
	s.run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", s.file("model", v.content), image)

	if v.bridge != "" {
		nic = fmt.Sprintf(`<interface type='bridge'><source bridge='%s'/><model type='virtio'/></interface>`, v.bridge)
	}

	v.home.libvirt.Define(s.t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><memory unit='MiB'>32</memory><os><type>hvm</type></os><features><acpi/></features>
<devices><disk type='file'><driver type='qcow2'/><source file='%s'/><target dev='vda'/></disk>%s</devices></domain>`, v.name, image, nic))
	if !v.off {
		v.home.libvirt.Virsh(s.t, "start", v.name)
	}

	s.vms = append(s.vms, &v)
}

func (s *lostSite) running() []*siteVM {
	return slices.DeleteFunc(slices.Clone(s.vms), func(v *siteVM) bool { return v.off })
}

// domain returns the name of a VM on a host.
func (s *lostSite) domain(h *siteHost, v *siteVM) string {
	names := strings.Fields(h.libvirt.Virsh(s.t, "list", "--all", "--name"))
	i := slices.IndexFunc(names, func(name string) bool { return strings.HasSuffix(name, v.name) })
	if i < 0 {
		s.t.Fatalf("%s is not among the domains %s", v.name, names)
	}
	return names[i]
}

// write writes through the QEMU that runs a VM on a host.
func (s *lostSite) write(h *siteHost, v *siteVM, off int) {
	data, domain := bytes.Repeat(fmt.Append(nil, v.name, off), 64<<10)[:64<<10], s.domain(h, v)
	for _, command := range []string{fmt.Sprintf("write -s %s %d %d", s.file("data", data), off, len(data)), "flush"} {
		h.libvirt.Virsh(s.t, "qemu-monitor-command", domain, "--hmp", fmt.Sprintf("qemu-io -d virtio-disk0/virtio-backend %q", command))
	}
	copy(v.content[off:], data)
}

// expect checks the power state, the network and the disk of a VM on a host.
func (s *lostSite) expect(h *siteHost, v *siteVM, bridge string) {
	domain, want := s.domain(h, v), "running"
	if v.off {
		want = "shut off"
	}
	if state := h.libvirt.Virsh(s.t, "domstate", domain); state != want {
		s.t.Errorf("%s is %s, and should be %s", domain, state, want)
	}
	if nics := h.libvirt.Virsh(s.t, "domiflist", domain); bridge != "" && !slices.Contains(strings.Fields(nics), bridge) {
		s.t.Errorf("%s should be on bridge %s:\n%s", domain, bridge, nics)
	}

	disks := strings.Fields(h.libvirt.Virsh(s.t, "domblklist", domain))
	s.run("qemu-img", "compare", "-U", "-F", "raw", disks[len(disks)-1], s.file("model", v.content))
}

// awaitMail waits for the mail of a stage, as an operator would, and leaves its text for the
// scenario.
func (s *lostSite) awaitMail(subject string) {
	testenv.Until(s.t, "a mail says: "+subject, func() bool {
		mails := s.box.Mails()
		i := slices.IndexFunc(mails, func(m mailbox.Mail) bool { return strings.Contains(m.Subject, subject) })
		if i >= 0 {
			s.file("mail", []byte(mails[i].Body))
		}
		return i >= 0
	})
}

func (s *lostSite) cutPower() {
	for _, v := range s.running() {
		s.write(v.home, v, 2<<20)
		s.weir(v.home.Daemon, "snapshot", "create", v.name+"@last")
	}
	for _, h := range s.hosts {
		s.must(h.Kill())
	}
	for _, v := range s.running() {
		s.must(syscall.Kill(v.home.libvirt.PID(s.t, v.name), syscall.SIGKILL))
	}
	s.awaitMail("kvm1 and kvm2 are unreachable")
}

func (s *lostSite) checkFailover() {
	for _, v := range s.vms {
		s.expect(s.standby, v, v.standbyBridge)
	}
	for _, v := range s.running() {
		s.write(s.standby, v, 3<<20)
	}
	s.awaitMail("failover has finished")
}

// restorePower starts the outdated db before its gateway, as libvirt's autostart would.
func (s *lostSite) restorePower() {
	s.hosts[0].libvirt.Virsh(s.t, "start", "db")
	for _, h := range s.hosts {
		d, err := h.Restart(s.ctx)
		s.must(err)
		h.Daemon = d
		s.t.Cleanup(func() { s.must(d.Stop()) })
	}

	testenv.Until(s.t, "the outdated db is paused", func() bool { return s.hosts[0].libvirt.Virsh(s.t, "domstate", "db") == "paused" })
	uuid := strings.ReplaceAll(s.hosts[0].libvirt.Virsh(s.t, "domuuid", "db"), "-", "")
	_, err := client.Do(s.ctx, s.hosts[0].Client, calls.ProtectVMs, calls.With[api.VMProtect]{Body: api.VMProtect{UUIDs: uuid, Libvirt: s.hosts[0].libvirt.URI}})
	if !strings.Contains(fmt.Sprint(err), "outdated") {
		s.t.Errorf("protecting the outdated db: %v", err)
	}

	s.awaitMail("still at the standby site")
}

func (s *lostSite) checkFailback() {
	for _, v := range s.running() {
		v.content[vmtest.ShutdownCounter]++
	}

	for _, v := range s.vms {
		s.expect(v.home, v, v.bridge)
	}

	if left := s.standby.libvirt.Virsh(s.t, "list", "--all", "--name"); left != "" {
		s.t.Errorf("the standby host still has %s", left)
	}

	s.awaitMail("at home")
	testenv.Eventually(s.t, "no alert is left that could send a mail", func() error {
		st, err := s.node.Client.Status(s.ctx)
		if err == nil && len(st.Alerts) > 0 {
			err = fmt.Errorf("%+v", st.Alerts)
		}
		return err
	})

	if n := len(s.box.Mails()); n > 6 {
		s.t.Errorf("%d mails were sent", n)
	}
}

// checkMove expects that only db has moved.
func (s *lostSite) checkMove() {
	db := s.vms[0]
	if names := s.standby.libvirt.Virsh(s.t, "list", "--all", "--name"); names != s.domain(s.standby, db) {
		s.t.Errorf("the standby host has %s", names)
	}
	if home, there := db.home.libvirt.Virsh(s.t, "domstate", "db"), s.standby.libvirt.Virsh(s.t, "domstate", s.domain(s.standby, db)); home == "running" || there != "running" {
		s.t.Errorf("db is %s at home, and %s at the standby site", home, there)
	}
	for _, v := range s.vms[1:] {
		s.expect(v.home, v, v.bridge)
	}
}
