package doctor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// virtualization tries what a gateway needs to protect VMs, and what a node needs to start them.
func (r *report) virtualization(ctx context.Context, c config.Config) {
	if c.Scratch != "" {
		r.withLibvirt(ctx, virt.SystemURI, func(conn *virt.Conn) {
			r.tried("scratch", tryScratch(ctx, conn, c.Scratch), "share a file and a socket with QEMU in "+c.Scratch)
			r.images(ctx, conn)
		})
	}

	for _, name := range slices.Sorted(maps.Keys(c.Hypervisors)) {
		r.withLibvirt(ctx, c.Hypervisors[name].Libvirt, func(conn *virt.Conn) {
			for _, dir := range c.StandbyDirectories() {
				r.tried("standby", withTrialVM(ctx, conn, dir, func(trialVM) error { return nil }), "write a disk in "+dir+" and start a VM on it")
			}
			if socket, ok := strings.CutPrefix(c.ServeNBD, "unix:"); ok {
				r.tried("clones", tryCloneSocket(ctx, conn, socket), "serve QEMU at "+socket)
			}
		})
	}
}

// tried reports whether the service was able to do something.
func (r *report) tried(check string, err error, what string) {
	if err != nil {
		r.add(check, Error, setUpAgain(), "the service cannot %s: %s", what, strings.Join(strings.Fields(err.Error()), " "))
	} else {
		r.add(check, OK, "", "the service can %s", what)
	}
}

func (r *report) withLibvirt(ctx context.Context, uri string, checks func(*virt.Conn)) {
	conn, err := virt.Connect(ctx, uri)
	r.tried("libvirt", err, "use "+uri)
	if err == nil {
		defer conn.Disconnect()
		checks(conn)
	}
}

// tryScratch has QEMU start its NBD server, as in a round.
func tryScratch(ctx context.Context, conn *virt.Conn, dir string) error {
	socket := filepath.Join(dir, fmt.Sprintf("weir-doctor-%018x.sock", rand.Uint64())) // as long as the name in a round
	defer os.Remove(socket)

	return withTrialVM(ctx, conn, dir, func(vm trialVM) error {
		if err := vm.monitor("nbd-server-start", qmp.Args{"addr": socketAddress(socket)}); err != nil {
			return err
		}
		client, err := net.Dial("unix", socket)
		if err != nil {
			return err
		}
		return client.Close()
	})
}

func tryCloneSocket(ctx context.Context, conn *virt.Conn, socket string) error {
	return withTrialVM(ctx, conn, "", func(vm trialVM) error {
		backend := qmp.Args{"type": "socket", "data": qmp.Args{"addr": socketAddress(socket), "server": false}}
		return vm.monitor("chardev-add", qmp.Args{"id": "clones", "backend": backend})
	})
}

func socketAddress(path string) qmp.Args {
	return qmp.Args{"type": "unix", "data": qmp.Args{"path": path}}
}

// trialVM is a paused VM with the same user and the same AppArmor or SELinux rules as any other.
type trialVM struct {
	libvirt *libvirt.Libvirt
	domain  libvirt.Domain
}

// trialDomain is named like the machine of a drill, so that no gateway protects it.
const trialDomain = `<domain type='qemu'><name>drill-%08x-doctor</name><memory unit='MiB'>16</memory><os><type>hvm</type></os>
<devices><controller type='usb' model='none'/><memballoon model='none'/>%s</devices></domain>`

// withTrialVM runs try while a transient VM exists. Unless dir is empty, the VM has a temporary
// disk there. libvirt also removes the VM if this process is killed.
func withTrialVM(ctx context.Context, conn *virt.Conn, dir string, try func(trialVM) error) error {
	var disk, path string
	if dir != "" {
		f, err := os.CreateTemp(dir, "weir-doctor-*.raw")
		if err != nil {
			return err
		}
		path = f.Name()
		defer os.Remove(path)
		if err := errors.Join(f.Truncate(1<<20), f.Close()); err != nil {
			return err
		}
		disk = fmt.Sprintf("<disk type='file'><driver type='raw'/><source file='%s'/><target dev='vda'/></disk>", html.EscapeString(path))
	}

	return conn.Do(ctx, func(l *libvirt.Libvirt) error {
		domain, err := l.DomainCreateXML(fmt.Sprintf(trialDomain, rand.Uint32(), disk), libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)
		if err != nil {
			return err
		}
		if path != "" {
			err = mayWrite(path) // libvirt has given the file to QEMU
		}
		if err == nil {
			err = try(trialVM{l, domain})
		}
		destroyErr := l.DomainDestroy(domain)
		return cmp.Or(err, destroyErr)
	})
}

func (vm trialVM) monitor(command string, args qmp.Args) error {
	request, err := json.Marshal(qmp.Command{Name: command, Args: args})
	if err != nil {
		return err
	}
	text, err := vm.libvirt.QEMUDomainMonitorCommand(vm.domain, string(request), 0)
	var reply struct{ Error *struct{ Desc string } }
	if err == nil {
		err = json.Unmarshal([]byte(text), &reply)
	}
	if err == nil && reply.Error != nil {
		err = fmt.Errorf("QEMU: %s (the cause may be AppArmor, SELinux, or the mode of a directory)", reply.Error.Desc)
	}
	return err
}
