package system

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	nbdclient "github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp/numbered"
	"github.com/weirstor/weir/tests/testenv"
)

var vmLayout = numbered.Layout{Stride: 256 << 10, Slots: 32}

// protectedVM is the VM "web", whose guest makes numbered writes to a qcow2 disk and a raw disk,
// and its gateway.
type protectedVM struct {
	*vmtest.VM
	t       testing.TB
	ctx     context.Context
	gateway *harness.Daemon
	machine string // the name under which it is protected

	guest  sync.Mutex // held during each write of writeUntil, and while the guest must not write
	writer numbered.Writer
}

// newProtectedVM starts the VM and `weir up`, but does not yet protect it.
func newProtectedVM(t testing.TB, ctx context.Context, opt vmtest.Options) *protectedVM {
	// The tests examine earlier points, so no rule may delete one.
	return newVMBeside(t, ctx, start(t, ctx, upSpec(t, "--keep-last", "-1")), opt)
}

func newVMBeside(t testing.TB, ctx context.Context, gateway *harness.Daemon, opt vmtest.Options) *protectedVM {
	opt.Name, opt.Formats = cmp.Or(opt.Name, "web"), []string{"qcow2", "raw"}
	p := &protectedVM{VM: vmtest.New(t, opt), t: t, ctx: ctx, gateway: gateway, machine: opt.Name}
	p.writer = numbered.Writer{Layout: vmLayout, Disks: []io.WriterAt{p.Disk(0), p.Disk(1)}}
	p.Start()
	return p
}

func (p *protectedVM) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *protectedVM) weir(args ...string) string {
	p.t.Helper()
	return weir(p.t, p.ctx, p.gateway, args...)
}

func (p *protectedVM) protect(flags ...string) string {
	p.t.Helper()
	flags = append([]string{"--scratch", p.Scratch + ":64M"}, flags...)
	if p.Libvirt != nil {
		flags = append(flags, "--libvirt", p.Libvirt.URI)
	} else {
		flags = append(flags, "--qmp", p.QMP)
	}
	return p.weir(append([]string{"protect", "vm"}, flags...)...)
}

func (p *protectedVM) write(n int64) {
	p.t.Helper()
	for range n {
		p.must(p.writer.Write())
	}
}

// writeUntil calls write again and again until the returned function is called. An I/O error fails
// the test.
func (p *protectedVM) writeUntil(write func() error) (stop func()) {
	writing, cancel := context.WithCancel(p.ctx)
	var running sync.WaitGroup
	running.Go(func() {
		for writing.Err() == nil {
			p.guest.Lock()
			err := write()
			p.guest.Unlock()
			if err != nil {
				p.t.Error(err)
				return
			}
			time.Sleep(time.Millisecond)
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

// restart starts the VM again after end has ended it. The guest then continues its writes.
func (p *protectedVM) restart(end func()) {
	p.guest.Lock()
	defer p.guest.Unlock()
	end()
	p.Start()
}

// await waits for a status of the machine, and returns it.
func (p *protectedVM) await(state string, reached func(api.Protection) bool) (status api.Protection) {
	p.t.Helper()
	testenv.Eventually(p.t, state, func() (err error) {
		if status, err = client.Do(p.ctx, p.gateway.Client, calls.GetProtection, calls.OfMachine{Machine: p.machine}); err == nil && !reached(status) {
			err = fmt.Errorf("state %s, reason %q, warnings %q, round %+v", status.State, status.Reason, status.Warnings, status.Round)
		}
		return err
	})
	return status
}

func (p *protectedVM) status() api.Protection {
	p.t.Helper()
	return p.await("the machine is known", func(api.Protection) bool { return true })
}

func (p *protectedVM) awaitFirstCopy() *api.Point {
	p.t.Helper()
	return p.await("the first copy is complete", func(s api.Protection) bool { return s.Point != nil }).Point
}

// awaitRound waits until the provider has a round that began after the call.
func (p *protectedVM) awaitRound() api.SealedRound {
	p.t.Helper()
	now := time.Now()
	last := p.await("a new round is sealed", func(s api.Protection) bool { return s.Last != nil && s.Last.Moment.After(now) }).Last
	p.await("the provider has the round", func(s api.Protection) bool { return s.Point != nil && s.Point.End >= last.End })
	return *last
}

// writesAt returns the number of writes in a recovery point, or an error unless they are the
// guest's first ones.
func (p *protectedVM) writesAt(point string) (uint64, error) {
	p.t.Helper()
	var disks []io.ReaderAt
	for _, name := range vmtest.DiskNames {
		c, err := nbdclient.Dial(p.gateway.Addresses.NBD, api.MachineVolume(p.machine, name)+"@"+point)
		p.must(err)
		defer c.Close()
		disks = append(disks, nbdDisk{c})
	}
	return numbered.Check(vmLayout, disks...)
}

// checkSnapshot checks that a new snapshot has all writes. The guest must be idle.
func (p *protectedVM) checkSnapshot(name string) {
	p.t.Helper()
	_, err := p.gateway.Client.CreateSnapshot(p.ctx, p.machine, name)
	p.must(err)
	if got, err := p.writesAt(name); err != nil || got != p.writer.Done() {
		p.t.Errorf("snapshot %s has %d writes (%v), want all %d", name, got, err, p.writer.Done())
	}
}

func (p *protectedVM) stopAndCheckSource() {
	p.t.Helper()
	p.weir("protect", "stop", p.machine)
	p.await("the source is clean", func(s api.Protection) bool { return !s.Leftovers })
	if left := slices.Concat(p.BackupObjects(), p.Bitmaps()); len(left) > 0 {
		p.t.Errorf("left on the source: %v", left)
	}
	testenv.Until(p.t, "the gateway has forgotten the VM", func() bool {
		_, err := os.Stat(filepath.Join(p.gateway.Data, "vms", p.machine))
		return os.IsNotExist(err)
	})
}

// TestProtectVM takes a libvirt VM through its first copy and one more round, and stops its
// protection.
//
//weir:extra
func TestProtectVM(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: virttest.Start(t), Size: 16 << 20})
	for want, args := range map[string][]string{
		`has no VM "mail"`:               {"mail", "--libvirt", p.Libvirt.URI, "--scratch", p.Scratch},
		"inside the gateway's data":      {"web", "--libvirt", p.Libvirt.URI, "--scratch", p.gateway.Data},
		"not an absolute path":           {"web", "--qmp", "qmp.sock", "--scratch", p.Scratch},
		"no QEMU listens":                {"web", "--qmp", filepath.Join(p.Scratch, "missing"), "--scratch", p.Scratch},
		"scratch limit must be at least": {"web", "--libvirt", p.Libvirt.URI, "--scratch", p.Scratch + ":1M"},
	} {
		_, err := harness.Run(ctx, append([]string{weirBinary, "protect", "vm", "--admin", p.gateway.Addresses.Admin}, args...)...)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("weir protect vm %v: got %v, want a refusal with %q", args, err, want)
		}
	}

	p.write(10)
	p.protect("--all", "--every", "1h")
	p.awaitFirstCopy()
	p.write(3)
	p.checkSnapshot("second")

	if last := p.status().Last; last.Written != 3*64<<10 || last.Compare != "" {
		t.Errorf("the second round was %+v, want only the three changed chunks", last)
	}

	p.stopAndCheckSource()
	if out := p.protect("--all"); !strings.Contains(out, "Skipped VM web") {
		t.Errorf("--all did not skip the machine whose protection was stopped:\n%s", out)
	}
}

// TestProtectAllVMs protects a running VM and one that is shut off, and reports a third one that
// cannot be protected.
//
//weir:full-only
func TestProtectAllVMs(t *testing.T) {
	ctx, libvirt := testContext(t, 5*time.Minute), virttest.Start(t)
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: libvirt, Size: 16 << 20})
	mail := vmtest.New(t, vmtest.Options{Name: "Mail_1", Libvirt: libvirt, Formats: []string{"qcow2"}, Size: 16 << 20})
	mail.Tool("qemu-io", "-c", "write -P 9 1M 64k", mail.Images[0])
	vmtest.New(t, vmtest.Options{Name: "diskless", Libvirt: libvirt})
	p.write(10)

	_, err := harness.Run(ctx, weirBinary, "protect", "vm", "--all", "--every", "1h", "--libvirt", libvirt.URI, "--scratch", p.Scratch, "--admin", p.gateway.Addresses.Admin)
	if err == nil || !strings.Contains(err.Error(), "VM diskless is not protected") {
		t.Errorf("got %v, want a failure that names the VM without a disk", err)
	}

	p.awaitFirstCopy()
	p.checkSnapshot("first")
	p.machine = "mail_1"
	point := p.awaitFirstCopy()
	p.Tool("qemu-img", "compare", "-F", "raw", mail.Images[0], nbdURI(p.gateway, fmt.Sprint("mail_1-hda@", point.End)))

	libvirt.Virsh(t, "undefine", "diskless")
	if out := p.protect("--all"); strings.Count(out, "Skipped") != 2 || p.status().Every != 3600 {
		t.Errorf("a second --all has not left both machines alone:\n%s", out)
	}

	libvirt.Virsh(t, "undefine", mail.Name)
	if _, err := p.gateway.Client.CreateSnapshot(ctx, p.machine, "gone"); err == nil || !strings.Contains(err.Error(), "was undefined") {
		t.Errorf("a snapshot of the undefined VM returned %v", err)
	}

	p.weir("protect", "stop", p.machine)
	p.await("the protection of the undefined VM has ended", func(s api.Protection) bool { return s.Ended() && !s.Leftovers })
}

// TestCutoverOfStoppedVM shuts a VM down after its last round. The cutover must deliver the writes
// since then.
//
//weir:full-only
func TestCutoverOfStoppedVM(t *testing.T) {
	ctx, standby := testContext(t, 5*time.Minute), t.TempDir()
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: virttest.Start(t), Size: 16 << 20, UEFI: true})
	p.write(10)
	p.protect("web", "--every", "1h", "--standby", standby)
	p.await("the standby disks are ready", func(s api.Protection) bool { return s.StandbyState == "ready" })
	p.write(10)
	p.Stop()
	p.weir("migrate", "start", "web", "--wait")
	p.weir("migrate", "cutover", "web")

	var disks []io.ReaderAt
	for _, name := range vmtest.DiskNames {
		f, err := os.Open(filepath.Join(standby, "web-"+name+".raw"))
		p.must(err)
		defer f.Close()
		disks = append(disks, f)
	}

	if n, err := numbered.Check(vmLayout, disks...); err != nil || n != 20 {
		t.Errorf("the standby disks hold %d writes (%v), want 20", n, err)
	}

	p.Tool("cmp", p.NVRAM, filepath.Join(standby, "web-nvram.raw"))
	p.await("protection has ended", func(s api.Protection) bool { return s.State == api.ProtectionPromoted && !s.Leftovers })
	if info := p.Tool("qemu-img", "info", p.Images[0]); strings.Contains(info, "weir-") {
		t.Errorf("the image still has a bitmap:\n%s", info)
	}
}
