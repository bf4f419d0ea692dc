package system

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

//go:embed testdata/stay.sh
var stayScript string

// systemdGuest has systemd, and the programs that the printed steps for NBD use.
var systemdGuest = guest.Recipe{
	Kernel:   guest.Default.Kernel,
	Modules:  []string{"virtio_pci", "virtio_net", "virtio-rng", "nbd"},
	Programs: []string{"dash", "systemctl", "mount", "umount", "blkid", "lsblk", "findmnt", "sfdisk", "mke2fs"},
	Files:    []string{"/lib/systemd/systemd", "/lib/systemd/system-generators/systemd-fstab-generator"},
	Packages: []string{"busybox-static", "dash", "systemd", "mount", "util-linux", "fdisk", "e2fsprogs", "libc6"},
}

// A Linux host that has run the printed steps keeps its file system while its service and the
// gateway restart in any order, follows a resize, waits for the gateway at boot, and is not
// reconnected to another volume of the same name.
//
//weir:full-only
func TestLinuxKeepsItsNBDVolume(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "systemctl", "mkfs.ext4", "busybox")
	ctx := testContext(t, 20*time.Minute)
	addr := testenv.Address(t)
	d := start(t, ctx, upSpec(t, "--volume", "web-1:32M", "--nbd", addr))

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	resume := func() { d = restarted(t, ctx, d) }
	var printed api.AttachSteps
	text := weir(t, ctx, d, "volume", "attach", "web-1", "--json")
	host, _, _ := net.SplitHostPort(addr)
	must(json.Unmarshal([]byte(strings.ReplaceAll(text, host, "10.0.2.2")), &printed)) // the guest's address for this machine
	steps := printed.Steps[slices.IndexFunc(printed.Steps, func(r api.AttachRecipe) bool { return r.ID == "linux-nbd" })]

	const unit = "weir-attach@web-1"
	h := bootSystemdGuest(t, ctx)
	h.run(slices.Concat(steps.Lines, steps.Format, steps.Mount)...)
	h.write("attached")

	h.run("systemctl restart " + unit)
	h.run("kill -9 $(systemctl show -P MainPID " + unit + ")")
	h.await("[ $(grep -c 'took over' /log) = 2 ]")
	must(d.Stop())
	resume()
	h.write("service-then-gateway")

	h.run("systemctl stop " + unit)
	must(d.Stop())
	h.run("systemctl start " + unit)
	resume()
	h.write("gateway-without-service")

	weir(t, ctx, d, "volume", "resize", "web-1", "48M")
	h.await("[ $(cat /sys/block/nbd0/size) = 98304 ]")
	h.run("printf grown | dd of=/dev/nbd0 bs=1M seek=47 conv=fsync", "[ ! -e /sys/block/nbd1/pid ]")

	must(d.Stop())
	other := start(t, ctx, upSpec(t, "--volume", "web-1:48M", "--nbd", addr))
	h.await("grep -q 'other content' /log")

	if sessions, err := other.Client.Sessions(ctx); err != nil || len(sessions) > 0 {
		t.Errorf("the other volume has the sessions %+v (%v)", sessions, err)
	}

	must(other.Stop())
	resume()
	h.write("after-another-volume")

	h.run("umount /mnt/web-1", "systemctl stop "+unit) // as at a shutdown
	h.await("[ ! -e /sys/block/nbd0/pid ]")
	must(d.Stop())
	h.run(": >/log", "systemctl start --no-block multi-user.target remote-fs.target")
	h.await("grep -q 'keep trying' /log && systemctl is-active multi-user.target remote-fs.target")
	resume()
	h.await("grep -q /mnt/web-1 /proc/mounts")
	h.write("host-before-gateway")
	h.run("cd /mnt/web-1", "md5sum -c /sums", "[ $(wc -l </sums) = 5 ]", "[ $(dd if=/dev/nbd0 bs=1M skip=47 | head -c 5) = grown ]",
		"[ $(dmesg | grep -c 'I/O error') = 0 ]")

	h.run(steps.Detach...)
	h.await("[ ! -e /sys/block/nbd0/pid ]")
	h.run("[ $(grep -cv '^#' /etc/fstab) = 0 ]", `[ -z "$(ls /etc/weir)" ]`)
	weir(t, ctx, d, "snapshot", "create", "web-1@detached")
	weir(t, ctx, d, "restore", "web-1", "--at", "detached", "--yes") // the gateway remembers no host

	// A partition has a stable name too, and keeps its mount point while the volume is detached.
	const disk = "/run/weir-attach/web-1/disk"
	existing := wholeRecipe(t, d, "web-1", "Linux over NBD")
	h.run(steps.Lines...)
	h.run(": >/etc/fstab", "echo ,,L | sfdisk -q --wipe always "+disk, "mke2fs -qFt ext4 "+disk+"-part1")
	h.run(existing.Mount...)
	h.run("umount /mnt/web-1", `sed -i '\|^`+disk+`-part1 |s|/mnt/web-1|/srv/web|' /etc/fstab`)
	h.run(slices.Concat(existing.Mount, existing.Detach)...)
	h.await("[ ! -e /sys/block/nbd0/pid ]")

	h.run(slices.Concat(steps.Lines, existing.Mount, []string{"grep 'nbd0p1 /srv/web ' /proc/mounts"})...)
	must(d.Kill())
	h.run("dd if=/dev/nbd0 of=/dev/null bs=4k skip=9000 count=1 >/dev/null 2>&1 &") // waits for the gateway
	h.run(strings.Replace(strings.Join(steps.Detach, "\n"), "# weir", "weir", 1))   // as its comment says for a lost gateway
	h.await("[ ! -e /sys/block/nbd0/pid ]")
}

// guestShell runs commands in a guest.
type guestShell struct {
	t       *testing.T
	conn    net.Conn
	replies *bufio.Scanner
}

func bootSystemdGuest(t *testing.T, ctx context.Context) *guestShell {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	image := imageOf(t, ctx, systemdGuest)
	control := listen(t)
	const unit = "weir-attach@.service"
	config := guest.Config{
		Script: fmt.Sprintf("CONTROL=%s\n%s", portOf(t, control.Addr().String()), stayScript),
		Files:  map[string]string{"usr/bin/weir": weirBinary, "usr/lib/systemd/system/" + unit: filepath.Join(root, "appliance/package/units", unit)},
	}

	running, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		out, err := image.Run(running, config)
		if running.Err() == nil {
			t.Errorf("the guest has ended: %v\n%s", err, out)
		}
		_ = control.Close()
	}()

	t.Cleanup(func() {
		stop()
		<-ended
	})

	conn, err := control.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return &guestShell{t: t, conn: conn, replies: bufio.NewScanner(conn)}
}

// run fails the test unless all commands succeed.
func (h *guestShell) run(commands ...string) {
	h.t.Helper()
	script := strings.Join(commands, "\n")
	_, err := fmt.Fprintf(h.conn, "(set -e\n%s\n) </dev/null 2>&1; code=$?; [ $code = 0 ] || { cat /log; dmesg | tail -n 30; }; echo; echo exit=$code\n", script)
	if err != nil {
		h.t.Fatal(err)
	}

	var out strings.Builder
	for h.replies.Scan() {
		line := h.replies.Text()
		if line == "exit=0" {
			testenv.Progress(h.t, "the guest has run: %s", script)
			return
		}
		fmt.Fprintln(&out, line)
		if strings.HasPrefix(line, "exit=") {
			break
		}
	}

	h.t.Fatalf("%s\nhas failed:\n%s", script, out.String())
}

func (h *guestShell) await(condition string) {
	h.t.Helper()
	h.run("i=0; until " + condition + "; do i=$((i + 1)); [ $i -lt 120 ]; sleep 1; done")
}

// write creates a file on the volume durably, and adds its checksum to /sums.
func (h *guestShell) write(name string) {
	h.t.Helper()
	h.run("head -c 65536 /dev/urandom >/"+name, "dd if=/"+name+" of=/mnt/web-1/"+name+" conv=fsync", "cd /", "md5sum "+name+" >>/sums")
}
