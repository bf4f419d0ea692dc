package guest

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// TestDiskBoots boots a disk with each firmware, talks to its guest agent, and presses its power
// button.
//
//weir:full-only
func TestDiskBoots(t *testing.T) {
	testenv.Need(t, append(DiskTools, "qemu-system-x86_64", "debugfs")...)

	for name, c := range map[string]struct {
		firmware  Firmware
		args      []string
		rootStart int
	}{
		"bios": {BIOS, nil, mib},
		"uefi": {UEFI, []string{"-bios", "/usr/share/ovmf/OVMF.fd"}, (1 + espMiB) * mib},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
			defer cancel()

			dir := t.TempDir()
			disk := Disk{Firmware: c.firmware, Script: "echo booted >/state", Shutdown: "echo stopped >>/state"}
			if err := disk.Build(ctx, "../../build/guest", filepath.Join(dir, "disk")); err != nil {
				t.Fatal(err)
			}

			qemu := exec.CommandContext(ctx, "qemu-system-x86_64", append(c.args, "-M", "q35", "-m", "256", "-nodefaults", "-display", "none",
				"-drive", "if=virtio,format=raw,file=disk", "-serial", "file:console", "-monitor", "unix:monitor,server=on,wait=off",
				"-chardev", "socket,id=agent,path=agent,server=on,wait=off", "-device", "virtio-serial",
				"-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0")...)

			qemu.Dir, qemu.Stderr = dir, t.Output()
			qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
			if err := qemu.Start(); err != nil {
				t.Fatal(err)
			}

			console := func() string {
				text, _ := os.ReadFile(filepath.Join(dir, "console"))
				return string(text)
			}
			defer func() { t.Log(tail(console())) }()

			testenv.Until(t, "the script has ended", func() bool { return strings.Contains(console(), "script exit 0") })
			if reply := exchange(ctx, t, filepath.Join(dir, "agent"), `{"execute":"guest-ping"}`); !strings.Contains(reply, `"return"`) {
				t.Errorf("the guest agent answered %q", reply)
			}

			exchange(ctx, t, filepath.Join(dir, "monitor"), "system_powerdown")
			if err := qemu.Wait(); err != nil {
				t.Fatal(err)
			}

			out, err := run(ctx, dir, "debugfs", "-R", "cat /state", fmt.Sprintf("disk?offset=%d", c.rootStart))
			if err != nil || !strings.HasSuffix(out, "booted\nstopped\n") {
				t.Errorf("after the shutdown, the file has %q (%v)", out, err)
			}
		})
	}
}

// exchange sends a line to a socket, which stays open until the test ends, and returns the first
// line that it receives.
func exchange(ctx context.Context, t *testing.T, socket, line string) string {
	t.Helper()
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}

	context.AfterFunc(ctx, func() { conn.Close() })
	fmt.Fprintln(conn, line)
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return reply
}
