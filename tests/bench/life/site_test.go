package life

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
)

// site is a node, a gateway, and the VM web.
type site struct {
	b             *testing.B
	size          int64 // of the VM's data
	dir, binary   string
	libvirt       *virttest.Daemon
	node, gateway *harness.Daemon
	changes       int64
}

func (s *site) must(err error) {
	s.b.Helper()
	if err != nil {
		s.b.Fatal(err)
	}
}

func (s *site) run(args ...string) string {
	s.b.Helper()
	out, err := harness.Run(s.b.Context(), args...)
	s.must(err)
	return out
}

func (s *site) weir(d *harness.Daemon, args ...string) {
	s.b.Helper()
	s.run(slices.Concat([]string{s.binary}, args, []string{"--admin", d.Addresses.Admin})...)
}

func (s *site) virsh(args ...string) string { return s.libvirt.Virsh(s.b, args...) }
func (s *site) path(name string) string     { return filepath.Join(s.dir, name) }
func (s *site) standby() string             { return s.path("standby/web-vda.raw") }
func (s *site) image() string               { return strings.Fields(s.virsh("domblklist", "web"))[1] }

func (s *site) startDaemons(address string) {
	var err error
	s.binary, err = harness.Build(s.b.Context())
	s.must(err)
	s.run(s.binary, "cluster", "init", "--out", s.path("certs"), "--nodes", "p1", "--gateways", "gw")

	spec := func(name string, args ...string) harness.Spec {
		return harness.Spec{
			Binary: s.binary,
			Data:   s.path(name),
			Log:    s.path(name + ".log"),
			Args:   append(args, "--certs", s.path("certs/"+name), "--admin", "127.0.0.1:0"),
		}
	}

	s.node = s.start(spec("p1", "provider", "--listen", "0.0.0.0:"+nodePort, "--advertise", address, "--bootstrap", "--replicas", "1"))
	s.gateway = s.start(spec("gw", "gateway", "--providers", address, "--nbd", "off", "--iscsi", "off"))
}

func (s *site) start(spec harness.Spec) *harness.Daemon {
	d, err := spec.Start(s.b.Context())
	s.must(err)
	s.b.Cleanup(func() {
		if s.b.Failed() {
			fmt.Printf("end of %s:\n%s\n", spec.Log, d.LogTail())
		}
		if d.Alive() {
			s.must(d.Kill())
		}
	})
	return d
}

func (s *site) startVM() {
	s.libvirt = virttest.Start(s.b)
	s.libvirt.Define(s.b, fmt.Sprintf(`<domain type='qemu'><name>web</name><memory unit='MiB'>64</memory>
<os><type arch='x86_64' machine='pc'>hvm</type></os><features><acpi/></features><devices>
<disk type='file' device='disk'><driver name='qemu' type='qcow2'/><source file='%s'/><target dev='vda' bus='virtio'/></disk>
<controller type='usb' model='none'/><memballoon model='none'/></devices></domain>`, s.path("web.qcow2")))
	s.virsh("start", "web")
}

// protect protects the VM, and waits for its first point. Later rounds run only on request.
func (s *site) protect() {
	s.must(os.Mkdir(s.path("standby"), 0o700))
	s.weir(s.gateway, "protect", "vm", "web", "--libvirt", s.libvirt.URI, "--scratch", s.dir+":256M", "--every", "1h", "--compare-every", "8000h",
		"--standby", s.path("standby"), "--local-copy", api.LocalCopyNone)

	for {
		p, err := client.Do(s.b.Context(), s.gateway.Client, calls.GetProtection, calls.OfMachine{Machine: "web"})
		s.must(err)
		if p.State == api.ProtectionFailing {
			s.b.Fatal(p.Reason)
		}
		if p.Point != nil {
			return
		}
		s.must(backoff.Sleep(s.b.Context(), 250*time.Millisecond))
	}
}

// snapshot makes a point, and waits until the standby disk has it.
func (s *site) snapshot(name string) {
	s.weir(s.gateway, "snapshot", "create", "web-vda@"+name)
	s.weir(s.gateway, "wait", "web-vda")
}

// change overwrites 16 MiB of the running VM's data, at 16 places that it has not written before.
func (s *site) change() {
	s.changes++
	var script strings.Builder
	const qemuIO = `qemu-monitor-command web --hmp 'qemu-io -d /machine/peripheral/virtio-disk0/virtio-backend "%s"';`
	for i := range int64(16) {
		fmt.Fprintf(&script, qemuIO, fmt.Sprintf("aio_write -q -P %d %d 1M", s.changes, i*s.size/16+s.changes<<20))
	}
	fmt.Fprintf(&script, qemuIO+qemuIO, "aio_flush", "flush")
	if out := s.virsh(script.String()); out != "" {
		s.b.Fatal(out)
	}
}

// downtime returns for how long the VM does not run during f.
func (s *site) downtime(f func()) (down time.Duration) {
	done, result := make(chan struct{}), make(chan error, 1)
	go func() {
		result <- virt.Call(s.b.Context(), s.libvirt.URI, func(l *libvirt.Libvirt) error {
			domain, err := l.DomainLookupByName("web")
			for last := time.Now(); err == nil; last = time.Now() {
				select {
				case <-done:
					return nil
				case <-time.After(20 * time.Millisecond):
				}
				var state int32
				if state, _, err = l.DomainGetState(domain, 0); libvirt.DomainState(state) != libvirt.DomainRunning {
					down += time.Since(last)
				}
			}

			return err
		})
	}()

	f()
	close(done)
	s.must(<-result)
	return down
}
