package system

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/testenv"
)

var vm = flag.Bool("vm", false, "also run the tests that need another kernel package than the others")

//go:embed testdata/multipath.sh
var multipathScript string

// multipathRecipe is the default image with Debian's full kernel, since the cloud kernel lacks the
// ALUA handler.
func multipathRecipe(t *testing.T) guest.Recipe {
	t.Helper()
	r := guest.Default
	r.Kernel = "linux-image-amd64"
	r.Modules = []string{"crc32c_generic", "virtio_pci", "virtio_net", "virtio-rng", "sd_mod", "iscsi_tcp", "dm-multipath",
		"dm-service-time", "scsi_dh_alua"}
	r.Programs = append(slices.Clone(r.Programs), "udevadm", "multipath", "multipathd", "dmsetup")
	r.Files = append(slices.Clone(r.Files), "/usr/lib/x86_64-linux-gnu/libgcc_s.so.1")
	r.Packages = append(slices.Clone(r.Packages), "multipath-tools", "udev")

	for _, pattern := range []string{"/usr/lib/multipath/lib*.so", "/usr/lib/udev/scsi_id", "/usr/lib/udev/rules.d/5*.rules",
		"/usr/lib/udev/rules.d/60-*.rules", "/usr/lib/udev/rules.d/95-dm*.rules"} {
		found, err := filepath.Glob(pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("nothing is called %s (%v)", pattern, err)
		}
		r.Files = append(r.Files, found...)
	}

	return r
}

// counted counts the writes that reach a device.
type counted struct {
	target.Device
	writes atomic.Int64
}

func (d *counted) WriteAt(p []byte, off int64, fua bool) error {
	d.writes.Add(1)
	return d.Device.WriteAt(p, off, fua)
}

// await polls until the guest has made ok true.
func await(t *testing.T, what string, ok func() bool) bool {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()

	err := testenv.Poll(ctx, func() error {
		if !ok() {
			return fmt.Errorf("waited in vain for %s", what)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	return err == nil
}

// breakPaths breaks and restores each path in turn. Writes must continue without the path, and
// later over it alone. It then breaks both for longer than multipathd waits by default.
func breakPaths(t *testing.T, srv *iscsi.Server, dev *counted, paths []*cutter) {
	t.Helper()
	more := func() bool {
		from := dev.writes.Load()
		return await(t, "more writes", func() bool { return dev.writes.Load() > from+100 })
	}

	if !more() {
		return
	}

	for _, p := range paths {
		p.setDown(true)
		if !await(t, "the broken session to end", func() bool { return len(srv.Sessions()) == 1 }) || !more() {
			return
		}
		p.setDown(false)
		if !await(t, "the session to come back", func() bool { return len(srv.Sessions()) == 2 }) || !more() {
			return
		}
	}

	for _, p := range paths {
		p.setDown(true)
	}

	time.Sleep(20 * time.Second) // the length of the outage; fast_io_fail_tmo is 5 s
	for _, p := range paths {
		p.setDown(false)
	}

	_ = await(t, "both sessions to come back", func() bool { return len(srv.Sessions()) == 2 }) && more()
}

// multipathSteps returns shell functions with the printed steps that attach the volume v through
// some portals, and detach it.
func multipathSteps(t *testing.T, paths []*cutter) string {
	t.Helper()
	var attach []string
	var multipath api.AttachRecipe
	for _, p := range paths {
		uri := "iscsi://10.0.2.2:" + portOf(t, p.addr()) + "/" + iscsi.IQN("v") + "/0"
		steps := hostconfig.AttachVolume("v", api.Volume{Attach: api.Attach{ISCSI: uri}}, api.Access{})
		attach = append(attach, findRecipe(t, steps, "Linux over iSCSI").Lines...)
		multipath = findRecipe(t, steps, "Linux with dm-multipath")
	}
	findDisk := multipath.Mount[:1]
	return shellFunction("attach", slices.Concat(attach, multipath.Lines, findDisk)) + shellFunction("detach", multipath.Detach)
}

// dm-multipath with the ALUA handler treats a target's two portals as two paths to one volume. With
// the printed steps, it survives the loss of either path and of both, reinstates them, and loses no
// data.
func TestLinuxMultipath(t *testing.T) {
	if !*vm {
		t.Skip("downloads Debian's full kernel and takes a minute; run by make test-vm")
	}

	testenv.Need(t, "qemu-system-x86_64", "iscsid", "busybox", "multipathd", "dmsetup")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 10*time.Minute)
	rnd := newRand(t)
	var s targets
	s.add("v", iscsi.Access{})
	dev := &counted{Device: s.devs[iscsi.IQN("v")]}
	s.devs[iscsi.IQN("v")] = dev
	srv, addr := s.serve(t, iscsi.Options{})
	paths := []*cutter{newCutter(t, addr, 0, rnd), newCutter(t, addr, 0, rnd)}
	done := listen(t)

	var broken atomic.Bool
	go func() {
		breakPaths(t, srv, dev, paths)
		broken.Store(true)
	}()

	go answerDone(done, &broken)
	t.Cleanup(func() { _ = done.Close() })

	out := bootGuest(t, ctx, multipathRecipe(t), fmt.Sprintf("DONE=%s SEED=%d\n%s%s",
		portOf(t, done.Addr().String()), rnd.Uint32(), multipathSteps(t, paths), multipathScript))
	holdsSum(t, "v", dev, sumsOf(out)["v"])
}

// answerDone answers each connection with the state of done.
func answerDone(l net.Listener, done *atomic.Bool) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		if done.Load() {
			_, _ = io.WriteString(c, "done\n")
		} else {
			_, _ = io.WriteString(c, "go on\n")
		}
		_ = c.Close()
	}
}
