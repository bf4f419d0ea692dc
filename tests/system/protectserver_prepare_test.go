package system

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// debianServer is a guest.Server that is enrolled as db, and the sites that protect and drill it.
type debianServer struct {
	*serverRig
	server guest.Server
	sites  *drillSites
	stage  func(string)
	off    chan struct{} // closed when the guest has stopped
}

// emulationLimit is the time for a boot, a first copy or a rebuild of the initramfs on a busy
// machine.
const emulationLimit = 6 * time.Minute

func newDebianServer(t *testing.T) *debianServer {
	testenv.NeedRoot(t, "mount the server's file systems")
	testenv.Need(t, guest.DiskTools...)
	testenv.Need(t, "qemu-system-x86_64", "vgcreate", "systemd-sysusers")

	d := &debianServer{
		serverRig: &serverRig{
			t:     t,
			ctx:   testContext(t, time.Hour),
			began: time.Now(),
			dir:   t.TempDir(),
		},
		stage: stopwatch(t),
	}

	root, err := harness.Root()
	d.must(err)
	d.server, err = guest.FetchServer(d.ctx, filepath.Join(root, "build", "guest"))
	d.must(err)
	d.stage("fetched the packages")
	d.must(d.server.Build(d.ctx, d.path("disk")))

	// The program is on a read-only disk, which the agent does not copy.
	run(t, d.ctx, "install", "-D", weirBinary, d.path("program/weir"))
	run(t, d.ctx, "mke2fs", "-q", "-t", "ext4", "-b", "4096", "-d", d.path("program"), d.path("program.img"), "512M")

	d.sites = startDrillSites(t, d.ctx)
	spec, admin := d.sites.gateway.Spec, testenv.Address(t)
	d.must(d.sites.gateway.Stop())
	spec.Args = append(spec.Args, "--admin", admin, "--admin-tls", "on")
	d.gateway = start(t, d.ctx, spec)
	d.enrollAs("db", "1h", admin)

	t.Cleanup(func() {
		if console, _ := os.ReadFile(d.path("console")); t.Failed() {
			t.Logf("the server's console:\n%s", console)
		}
	})

	d.stage("built the server")
	return d
}

// slowly runs a step that may take longer than the runner waits for progress.
func (d *debianServer) slowly(name string, step func(context.Context) error) {
	d.t.Helper()
	ctx, cancel := context.WithTimeout(d.ctx, emulationLimit)
	defer cancel()

	ended := make(chan error, 1)
	go func() { ended <- step(ctx) }()

	for {
		select {
		case err := <-ended:
			if err != nil {
				d.t.Fatalf("%s: %v", name, err)
			}
			d.stage(name)
			return
		case <-time.After(time.Minute):
			testenv.Progress(d.t, "waiting for: %s", name)
		}
	}
}

// execute runs a script that calls weir.
func (d *debianServer) execute(name, script string) (out string) {
	d.t.Helper()
	d.slowly(name, func(context.Context) (err error) {
		out, err = d.try(emulationLimit, "PATH=$PATH:/mnt; [ -e /mnt/weir ] || mount -r /dev/vda /mnt\n"+script)
		d.t.Log(out)
		return err
	})
	return out
}

// powerOn boots the server, checks that it has its addresses and file systems and that no rule for
// a copy has applied, and returns its kernel's release.
func (d *debianServer) powerOn(when string, firmware guest.Firmware) string {
	d.t.Helper()
	off := make(chan struct{})
	d.shell, d.off = freePort(d.t), off
	qemu := exec.CommandContext(d.t.Context(), "qemu-system-x86_64", append(d.server.Hardware(d.path("disk"), firmware, d.shell),
		"-serial", "file:"+d.path("console"), "-drive", "if=virtio,format=raw,readonly=on,file="+d.path("program.img"))...)
	d.must(qemu.Start())
	go func() { _ = qemu.Wait(); close(off) }()
	d.t.Cleanup(func() { <-off })

	d.slowly("the boot "+when, func(ctx context.Context) error {
		return testenv.Poll(ctx, func() error { _, err := d.try(5*time.Second, "true"); return err })
	})

	return d.sh(`for a in 2.15 30.5 40.5; do until busybox nc 10.0.$a 80; do sleep 1; done; done >/dev/null 2>&1
		test -e /boot/efi/EFI -a -e /etc/lvm/devices/system.devices -a ! -L /dev/nvme0n1
		uname -r`)
}

// cutPower stops the server without unmounting anything.
func (d *debianServer) cutPower() {
	d.sh("sync; (sleep 1; busybox poweroff -f) >/dev/null 2>&1 &")
	<-d.off
}

// protect installs the agent with its program in memory. No later boot, of the server or of a copy,
// therefore has Weir's program.
func (d *debianServer) protect() string {
	d.t.Helper()
	return d.execute("the installation of the agent", "mount -t tmpfs agent /usr/local/sbin\n"+d.enroll)
}

func (d *debianServer) createSnapshot(name string) {
	d.t.Helper()
	d.sh("sync")
	d.slowly("snapshot "+name, func(ctx context.Context) error {
		return testenv.Poll(ctx, func() error { _, err := d.gateway.Client.CreateSnapshot(ctx, "db", name); return err })
	})
}

func (d *debianServer) setPlan(within time.Duration) {
	d.sites.setPlan(d.t, "shop", "steps:", fmt.Sprintf("- - {group: gw/db, memory: 384M, within: %s, check: [%q, %q, %q]}", within.Round(time.Second),
		"port 10.0.2.15:80 static", "port 10.0.30.5:80 static", "port 10.0.40.5:80 static"))
}

// atNode returns the output of a command that may exit with an error to report its result.
func (d *debianServer) atNode(ctx context.Context, args ...string) string {
	out, _ := exec.CommandContext(ctx, weirBinary, append(args, "--admin", d.sites.node.Addresses.Admin)...).CombinedOutput()
	return string(out)
}

func (d *debianServer) drill(snapshot string, within time.Duration, want string) api.RunMachine {
	d.t.Helper()
	d.setPlan(within)
	d.slowly("the drill of "+snapshot, func(ctx context.Context) error {
		d.t.Log(d.atNode(ctx, "drill", "shop", "--at", snapshot))
		return ctx.Err()
	})
	r, err := d.sites.latestRun("shop")
	if err != nil || r.Result != want {
		d.t.Fatalf("the drill of %s: %+v, %v; want the result %s", snapshot, r, err, want)
	}
	return r.Machines[0]
}

// TestPreparedServer follows a server on NVMe through its preparation, a kernel update and the
// undoing. Its first initramfs is from initramfs-tools, and boots with BIOS. That of the new kernel
// is from dracut, and boots with UEFI.
//
//weir:heavy
func TestPreparedServer(t *testing.T) {
	const noDriver, cure = "The initramfs has no driver for virtio", "weir protect server --prepare"
	const fingerprint = `find /etc -type f ! -path '/etc/lvm/*/*' ! -name 'weir-protect.*' | sort | xargs cksum | cksum; cksum /boot/initrd.img-`
	d := newDebianServer(t)
	first := d.powerOn("of the new server", guest.BIOS)
	before := d.sh(fingerprint + first)
	wants(t, d.protect(), noDriver, "/dev/nvme0n1p3", "ens18", "system.devices", cure)
	d.createSnapshot("unprepared")
	d.setPlan(time.Minute)
	wants(t, d.weir("protect", "show", "db"), noDriver, cure)
	wants(t, d.atNode(d.ctx, "recovery", "check", "shop"), "cannot boot", noDriver, cure)

	if out := d.execute("--prepare", cure); !strings.Contains(out, "rebuilt") || strings.Contains(out, "Warning") {
		t.Error("want a rebuilt initramfs, and no warning")
	}

	d.createSnapshot("prepared")
	if p, err := d.status(); err != nil || len(p.CopyWarnings) > 0 {
		t.Errorf("the warnings about the prepared server: %q, %v", p.CopyWarnings, err)
	}

	d.cutPower()
	booted := d.drill("prepared", emulationLimit-time.Minute, api.ResultPassed)
	failed := d.drill("unprepared", booted.Ended.Sub(booted.Started), api.ResultFailed)
	wants(t, failed.Explanation, "It did not finish booting", noDriver, cure)

	d.powerOn("after --prepare", guest.BIOS)
	d.cutPower()
	d.must(d.server.UpdateKernel(d.ctx, d.path("disk")))

	if d.powerOn("after a kernel update", guest.UEFI) == first {
		t.Error("the server runs its old kernel")
	}
	if out := d.protect(); !strings.Contains(out, "uefi firmware") || strings.Contains(out, "Warning") {
		t.Error("want UEFI, and no warning")
	}

	d.createSnapshot("updated")
	d.execute("--unprepare", "weir protect server --unprepare")
	if after := d.sh(fingerprint + first + "; find /boot -name '*weir*'"); after != before {
		t.Errorf("/etc and the first initramfs after --unprepare:\n%s\nwant\n%s", after, before)
	}

	d.cutPower()
	d.drill("updated", emulationLimit-time.Minute, api.ResultPassed)
	d.powerOn("after --unprepare", guest.UEFI)
}
