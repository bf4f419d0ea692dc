package vm

import (
	"bytes"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

//weir:full-only
func TestSnapshotsOfTheAdministrator(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2"}})
	overlay := func(name string) {
		r.Libvirt.Virsh(t, "snapshot-create-as", r.Name, name, "--disk-only", "--no-metadata")
	}

	want := func(value byte) {
		t.Helper()
		if r.round("hda"); r.copies["hda"][0] != value {
			t.Errorf("the copy has value %d, want %d", r.copies["hda"][0], value)
		}
	}

	t.Log("an overlay is renewed under its name between two rounds")
	overlay("nightly")
	want(0)
	r.write(0, 0, 4096, 1)
	r.Libvirt.Virsh(t, "blockcommit", r.Name, "hda", "--active", "--pivot", "--wait")
	r.Tool("rm", r.source.described.Disks[0].Image)
	overlay("nightly")
	want(1)

	t.Log("a snapshot completes between the inspection and the backup")
	r.beforeRequest("block-dirty-bitmap-add", func() {
		overlay("raced")
		r.write(0, 0, 4096, 2)
	})

	r.fails("its disks changed")
	want(2)

	t.Log("the VM is reverted to an internal snapshot")
	r.Libvirt.Virsh(t, "snapshot-create-as", r.Name, "before")
	r.write(0, 0, 4096, 3)
	r.round()
	r.Libvirt.Virsh(t, "snapshot-revert", r.Name, "before")
	want(2)

	t.Log("the chain is read while the VM is shut off")
	r.Stop()
	want(2)
}

// beforeRequest connects the source to libvirt through a relay, which runs f before it forwards the
// first request that contains text.
func (r *rig) beforeRequest(text string, f func()) {
	scheme, daemon, _ := strings.Cut(r.Libvirt.URI, "=")
	listener, err := net.Listen("unix", filepath.Join(r.Libvirt.Dir, "relay"))
	r.must(err)
	r.source.config.Libvirt = scheme + "=" + listener.Addr().String()
	var running sync.WaitGroup
	r.t.Cleanup(func() { listener.Close(); running.Wait() })

	watch := trigger{[]byte(text), sync.OnceFunc(f)}
	running.Go(func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			server, err := net.Dial("unix", daemon)
			r.must(err)
			from := client
			running.Go(func() { defer from.Close(); _, _ = io.Copy(from, server) })
			running.Go(func() { defer server.Close(); _, _ = io.Copy(io.MultiWriter(watch, server), from) })
		}
	})
}

type trigger struct {
	text []byte
	run  func()
}

func (t trigger) Write(p []byte) (int, error) {
	if bytes.Contains(p, t.text) {
		t.run()
	}
	return len(p), nil
}

//weir:full-only
func TestLegacyBitmapsAreRemoved(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2"}})
	r.round("hda")
	r.Stop()
	r.Tool("qemu-img", "bitmap", "--add", r.Images[0], "weir-other-tool")

	store := func() {
		for _, owner := range []string{r.source.config.Owner, "ffffffff"} {
			r.Tool("qemu-img", "bitmap", "--add", r.Images[0], "weir-"+owner+"-"+r.since+r.source.described.Disks[0].bitmapSuffix())
		}
	}

	want := func(n int) {
		t.Helper()
		if info := r.Tool("qemu-img", "info", r.Images[0]); strings.Count(info, "name: weir-") != n || !strings.Contains(info, "other-tool") {
			t.Errorf("want %d bitmaps, including the other tool's:\n%s", n, info)
		}
	}

	store()
	r.Start()
	r.round("hda")
	r.Stop()
	want(1)

	t.Log("the VM is shut off")
	store()
	r.round("hda")
	want(1)
	r.round()

	t.Log("an image that is marked as open, but has no lock on this host, is not modified")
	store()
	r.Start()
	r.Kill()
	r.round("hda")
	want(3)

	if !slices.ContainsFunc(r.machine.Warnings, func(w string) bool { return strings.Contains(w, "qemu-img bitmap --remove") }) {
		t.Errorf("warnings %q", r.machine.Warnings)
	}

	r.Start()
	r.round()
	r.Stop()
	want(1)
}
