package initramfs

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/prepare"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestMain makes the test's program the commands /apply and /undo of a chroot.
func TestMain(m *testing.M) {
	report := func(result any, err error) {
		fmt.Printf("%+v\nerror: %v\n", result, err)
		os.Exit(0)
	}

	disks := []host.Disk{{Device: "nvme0n1", ID: "eui.1"}}
	switch os.Args[0] {
	case "/apply":
		report(prepare.Apply(context.Background(), host.Host{}, disks, io.Discard))
	case "/undo":
		report(prepare.Undo(context.Background(), host.Host{}, disks))
	}

	os.Exit(m.Run())
}

// chroot is a Debian with its own /boot on XFS, which has none of this machine's disks.
type chroot struct {
	t    *testing.T
	root string
}

func newChroot(t *testing.T, server guest.Server) chroot {
	dir := t.TempDir()
	c := chroot{t, filepath.Join(dir, "root")}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })

	if _, err := harness.Run(t.Context(), "sh", "-ec", `mount -t tmpfs test "$0"; cd "$0"
		cp -a "$1/root" root; cp -a "$1/update" root; cp "$2" root/apply; ln root/apply root/undo
		truncate -s 300M boot; mkfs.xfs -q boot; mount -o loop boot root/boot; cp -a "$1/root/boot" root
		mount -t proc proc root/proc; cp -a /dev/null /dev/zero /dev/fd /dev/stdout /dev/stderr root/dev`, dir, server.Dir, self); err != nil {
		t.Fatal(err)
	}

	return c
}

// sh runs a script whose output must contain all of want. The processes that it leaves behind are
// killed.
func (c chroot) sh(script string, want ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), "/bin/sh", "-ec", "set -- $(ls /lib/modules); old=$1 new=$(ls /update/usr/lib/modules)\n"+script)
	cmd.Dir, cmd.Env = "/", []string{"PATH=/usr/sbin:/usr/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: c.root, Cloneflags: syscall.CLONE_NEWPID}

	out, err := cmd.CombinedOutput()
	for _, text := range want {
		if err == nil && !strings.Contains(string(out), text) {
			err = fmt.Errorf("the output lacks %q", text)
		}
	}

	if err != nil {
		c.t.Fatalf("%s\n%v:\n%s", script, err, out)
	}

	testenv.Progress(c.t, "%s", script)
	return string(out)
}

// generator has the scripts that differ between initramfs-tools and dracut.
type generator struct {
	name    string
	install string // removes the other generator, and makes this one run /hook
	build   string // builds the initramfs of kernel $k as a kernel update does
	list    string
	dropLVM string
}

var generators = []generator{
	{"initramfs-tools", `rm /usr/bin/dracut /usr/bin/lsinitrd; h=/usr/share/initramfs-tools/hooks/a
		printf '#!/bin/sh\n[ "$1" ] || . /hook\n' >$h; chmod +x $h`,
		"/etc/kernel/postinst.d/initramfs-tools $k", "lsinitramfs", "rm /usr/share/initramfs-tools/hooks/lvm2"},
	{"dracut", `rm /usr/sbin/mkinitramfs /usr/bin/lsinitramfs; m=/usr/lib/dracut/modules.d/00a; mkdir $m
		echo 'install() { . /hook; }' >$m/module-setup.sh; echo 'add_dracutmodules+=" a "' >/etc/dracut.conf.d/a.conf`,
		"dracut -qf /boot/initrd.img-$k $k", "lsinitrd", "sed -i 's/ lvm / /' /etc/dracut.conf.d/small.conf"},
}

//weir:heavy
func TestRealGenerators(t *testing.T) {
	testenv.NeedRoot(t, "change the root directory")
	testenv.Need(t, "mkfs.xfs", "systemd-sysusers", "depmod")
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}

	server, err := guest.FetchServer(t.Context(), filepath.Join(root, "build", "guest"))
	if err != nil {
		t.Fatal(err)
	}

	for _, g := range generators {
		t.Run(g.name, func(t *testing.T) { g.test(newChroot(t, server)) })
	}
}

func (g generator) test(c chroot) {
	const succeeded, rulesFile = "error: <nil>", "/etc/udev/rules.d/61-weir-copy.rules"
	c.sh(g.install + "\n: >/hook; k=$old; " + g.build + "; chmod 600 /boot/initrd.img-$old; cp /boot/initrd.img-$old /first")

	unchanged := func(script string, want ...string) {
		c.t.Helper()
		const state = "find /boot /etc -name '*weir*'; find /boot /etc -type f | sort | xargs cksum"
		c.sh("("+state+") >/before\n"+script+"\n("+state+") | diff /before -", want...)
	}

	const fill = "fallocate -l $(($(stat -f -c '%a * %S' /boot) - 1048576)) /boot/filler"
	unchanged(fill+"; /apply; rm /boot/filler", "more free space")
	unchanged("echo 'exit 1' >/hook; /apply", "exit status 1")
	unchanged("cat >/hook <<'END'\n"+fill+"\nEND\n/apply; rm /boot/filler", "No space left")

	// The command and the generator are killed in the middle, and the command is repeated.
	c.sh("echo 'touch /reached; sleep 600' >/hook; /apply & until [ -e /reached ]; do kill -0 $!; sleep 0.1; done")
	c.sh("cmp /first /boot/initrd.img-$old; : >/hook; /apply; stat -c mode=%a /boot/initrd.img-$old; "+g.list+" /boot/initrd.img-$old",
		succeeded, "mode=600", "virtio_blk.ko", "virtio_pci.ko", "61-weir-copy.rules")
	c.sh("echo files=$(ls -A /boot/weir-original | wc -l)", "files=2")
	unchanged("/apply", succeeded, "Rebuilt:[]")

	// If a driver and the rules are missing, a kernel update still succeeds, and gets the drivers
	// that are listed after that one.
	c.sh("cp -a /update/. /; find /lib/modules/$new -name virtio_pci.ko -delete; depmod $new; mv "+rulesFile+" /rules; k=$new; "+g.build+
		"; mv /rules "+rulesFile+"; "+g.list+" /boot/initrd.img-$new; rm /boot/*$new", "virtio_blk.ko")

	c.sh(fill+"; /undo; rm /boot/filler; cmp /first /boot/initrd.img-$old; ! find /boot /etc -name '*weir*' | grep .", succeeded)
	c.sh(g.dropLVM)
	unchanged("/apply", "a new one would lack")
}
