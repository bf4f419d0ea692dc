package site

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/tests/testenv"
)

// vm is a VM with its model.
type vm struct {
	*site
	guest   guest
	home    *host
	host    *host    // where the VM is
	absence *absence // nil unless it is failed over
	domain  libvirt.Domain
	running bool
	unclear bool                  // since the VM last ran, QEMU was killed or libvirt has forgotten why the VM is off
	backing []string              // the backing files of the system disk at home, from the base
	spare   map[string]spareImage // at its present site, by path

	nics        []nic
	template    bool      // it never runs, and its disks never change
	seenRunning time.Time // when the node last listed it as running

	hardware
	protection
}

// newVM defines a VM with a system disk.
func (s *site) newVM(name string, home *host) *vm {
	v, content := &vm{
		site:  s,
		home:  home,
		host:  home,
		nics:  s.newNICs(),
		spare: map[string]spareImage{},
	}, s.randomCells(64)

	v.domain, v.machine, v.disks = v.newDomain(name), name, []disk{system.inFile("qcow2", v.image("qcow2", content)).disk}
	v.guest.rand, v.guest.history = testenv.Rand(s.t), history{{system.name: content}}

	var writer sync.WaitGroup
	writer.Go(func() {
		if err := v.guest.run(s.t.Context()); err != nil {
			s.t.Error(err)
		}
	})

	s.t.Cleanup(func() {
		writer.Wait()
		v.guest.suspend()
		v.totals.states += len(v.guest.states())
	})

	v.define()
	s.vms = append(s.vms, v)
	return v
}

func (v *vm) away() bool { return v.host == v.standby }

// top returns the image of the system disk.
func (v *vm) top() string { return v.disks[0].image }

func (v *vm) run(o operation) {
	v.log("==", o.name+":", v.machine, "at", v.host.gateway)
	o.run(v)
	v.totals.operations++
}

func (v *vm) apply(o operation) {
	v.race()
	v.run(o)
	v.passTime()

	if v.periodic > 1 {
		v.periodic--
	} else if v.periodic == 1 {
		v.periodic = 0
		v.protect()
	}

	if v.t.Failed() {
		v.t.FailNow()
	}
}

// passTime lets a whole round, a part of one or none precede the next command.
func (v *vm) passTime() {
	switch v.rand.IntN(4) {
	case 0, 1:
		v.settle()
	case 2:
		v.race()
	}
}

func (v *vm) now() state { return v.guest.states().last() }

func (v *vm) newDomain(name string) libvirt.Domain {
	d := libvirt.Domain{Name: name}
	for i := range d.UUID {
		d.UUID[i] = byte(v.rand.Uint32())
	}
	return d
}

const scsiController = "<controller type='scsi' model='virtio-scsi'/>"

// define defines the VM with only its system disk.
func (v *vm) define() {
	devices := system.inFile("qcow2", v.top()).xml() + scsiController
	for _, n := range v.nics {
		devices += n.xml()
	}
	v.host.Define(v.t, fmt.Sprintf(`<domain type='qemu'><name>%s</name><uuid>%x</uuid><title>the original</title><memory unit='MiB'>32</memory>
<os><type arch='x86_64' machine='pc'>hvm</type><loader type='rom'>%s</loader></os><features><acpi/></features>
<devices>%s<controller type='usb' model='qemu-xhci'/><memballoon model='none'/></devices></domain>`,
		v.domain.Name, v.domain.UUID, v.file("rom", firmwareCode(0)), devices))
}

// virsh runs a command on the VM, which must succeed.
func (v *vm) virsh(command string, args ...string) string {
	v.t.Helper()
	args = append([]string{command, v.domain.Name}, args...)
	v.log("virsh", args...)

	out, err := v.host.TryVirsh(args...)
	if err != nil && needsPause[command] {
		v.t.Log("  pausing the protection after:", err)
		started := slices.Contains(args, "--wait") && !strings.Contains(err.Error(), "error:")
		err = v.whilePaused(func() error {
			if started {
				v.finishBlockJob(slices.Contains(args, "--pivot"))
				return nil
			}
			out, err = v.host.TryVirsh(args...)
			return err
		})
	}

	if err != nil {
		v.t.Fatalf("FAILED COMMAND: %v", err)
	}
	return out
}

// suspendGuest stops the writes until the result is called.
func (v *vm) suspendGuest() (resume func()) {
	v.guest.suspend()
	return v.resumeGuest
}

// suspendGuests is like suspendGuest. It saves processor time while nothing reads the disks of the
// VMs.
func suspendGuests(vms []*vm) (resume func()) {
	for _, v := range vms {
		v.guest.suspend()
	}
	return func() {
		for _, v := range vms {
			v.resumeGuest()
		}
	}
}

func (v *vm) resumeGuest() {
	if !v.running || v.t.Failed() {
		return
	}

	var devices []device
	for _, x := range v.describe(v.host, 0).Devices.Disks {
		if d := v.byName(x.Target.Dev); !d.idle && !d.unprotected {
			devices = append(devices, device{d.name, x.Alias.Name + map[string]string{"virtio": "/virtio-backend"}[d.bus]})
		}
	}

	conn, err := virt.Connect(v.t.Context(), v.host.URI)
	v.must(err)
	v.must(v.guest.resume(conn, v.domain, devices))
}

func (v *vm) start() {
	if !v.running {
		if v.virsh("start"); v.away() { // awaitPowerButton needs this flag, which a VM lacks if it has arrived shut off
			v.call(v.host, func(l *libvirt.Libvirt) error { return l.DomainSetAutostart(v.domain, 1) })
		}
		v.running, v.unclear = true, false
		v.resumeGuest()
	}
}

func (v *vm) stop() {
	if v.running {
		v.guest.suspend()
		v.log("virsh destroy --graceful")
		v.virshAsQEMUEnds("destroy", "--graceful")
		v.running = false
	}
}
