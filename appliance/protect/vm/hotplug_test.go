package vm

import (
	"bytes"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// hookedWriter calls before ahead of each write that contains text.
type hookedWriter struct {
	io.Writer
	text   string
	before func()
}

func (w hookedWriter) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(w.text)) {
		w.before()
	}
	return w.Writer.Write(p)
}

// A disk is plugged in after the definition was read, and before QEMU lists its devices. The
// inventory would count the device but lack the disk, and so would the recovery point.
//
//weir:full-only
func TestHotPlugDuringInspection(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw"}})
	image, socket := filepath.Join(r.Libvirt.Dir, "new"), filepath.Join(r.Libvirt.Dir, "proxy")
	r.Tool("qemu-img", "create", "-f", "raw", image, "1M")

	plug := func() {
		if _, err := r.Libvirt.TryVirsh("attach-disk", r.Name, image, "vdb"); err != nil {
			t.Error(err)
		}
	}

	daemon, err := net.Dial("unix", filepath.Join(r.Libvirt.Dir, "libvirt", "libvirt-sock"))
	r.must(err)
	listener, err := net.Listen("unix", socket)
	r.must(err)
	var proxy sync.WaitGroup
	defer proxy.Wait()
	defer listener.Close()

	proxy.Go(func() {
		defer daemon.Close()
		if client, err := listener.Accept(); err == nil {
			defer client.Close()
			proxy.Go(func() { io.Copy(client, daemon) })
			io.Copy(hookedWriter{daemon, `"query-block"`, plug}, client)
		}
	})

	r.source.config.Libvirt = "qemu+unix:///session?socket=" + socket
	if inv, err := r.source.inspect(t.Context()); !errors.Is(err, errChanged) {
		t.Errorf("the inspection found %d disks and %d devices, and returned %v", len(inv.Disks), inv.Devices, err)
	}
}
