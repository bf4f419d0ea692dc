package system

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestFreezeWithoutLibvirt protects a guest that never writes its page cache back. Only a frozen
// round has the guest's new file.
//
//weir:full-only
func TestFreezeWithoutLibvirt(t *testing.T) {
	testenv.Need(t, append([]string{"qemu-system-x86_64"}, guest.DiskTools...)...)
	ctx, dir := testContext(t, 10*time.Minute), virttest.Dir(t)
	p := &protectedVM{t: t, ctx: ctx, machine: "web", gateway: start(t, ctx, upSpec(t))}
	root, err := harness.Root()
	p.must(err)

	// Without min_ratio, a disk that has written nothing yet has a dirty threshold of 0, and the
	// kernel soon writes the file.
	const script = `echo 0 >/proc/sys/vm/dirty_writeback_centisecs
echo 50 >/sys/block/vda/bdi/min_ratio
echo cached text >/note
echo note written
`

	p.must(guest.Disk{Script: script}.Build(ctx, filepath.Join(root, "build", "guest"), filepath.Join(dir, "disk")))
	qemu := exec.Command("qemu-system-x86_64", "-accel", "tcg", "-m", "256", "-nodefaults", "-display", "none", "-vga", "std", "-serial", "file:console",
		"-qmp", "unix:qmp,server=on,wait=off", "-nic", "user,model=virtio,restrict=on",
		"-drive", "if=none,id=disk,format=raw,file=disk", "-device", "virtio-blk-pci,id=vda,drive=disk",
		"-chardev", "socket,id=agent,path=agent,server=on,wait=off", "-device", "virtio-serial", "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0")

	qemu.Dir, qemu.Stderr, qemu.SysProcAttr = dir, t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	p.must(qemu.Start())
	t.Cleanup(func() {
		_ = qemu.Process.Kill()
		_ = qemu.Wait()
	})

	testenv.Until(t, "the guest has written its file", func() bool {
		console, _ := os.ReadFile(filepath.Join(dir, "console"))
		return strings.Contains(string(console), "note written")
	})

	testenv.Progress(t, "the guest has booted")

	protect := []string{"protect", "vm", "web", "--qmp", filepath.Join(dir, "qmp"), "--scratch", dir + ":256M", "--every", "1s"}
	newestHasNote := func() bool { // several rounds may share a recovery point
		copied := filepath.Join(t.TempDir(), "disk.raw")
		p.weir("snapshot", "export", fmt.Sprint("web-vda@", p.status().Point.End), copied)
		content, err := os.ReadFile(copied)
		p.must(err)
		return bytes.Contains(content, []byte("cached text\n\x00"))
	}

	p.weir(protect...)
	if round := p.awaitRound(); round.Application || newestHasNote() {
		t.Errorf("round %+v has no freeze, but is marked as frozen or has the file", round)
	}

	p.weir(append(protect, "--freeze", "--guest-agent", filepath.Join(dir, "agent"))...)
	p.await("a frozen round is sealed", func(s api.Protection) bool { return s.Last.Application })

	for range 2 { // a guest that was not thawed could not be frozen again
		if round := p.awaitRound(); !round.Application || !newestHasNote() {
			t.Errorf("round %+v is not frozen or lacks the file; warnings: %q", round, p.status().Warnings)
		}
	}
}
