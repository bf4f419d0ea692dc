package guest

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var (
	//go:embed disk_init.sh
	diskInit string
	//go:embed disk_rc.sh
	diskRC string
)

var diskModules = []string{"virtio_pci", "virtio_blk", "virtio_net", "virtio_console", "button", "evdev"}

// rootFiles are the files of every root file system, apart from programs.
var rootFiles = map[string]string{
	"etc/passwd": "root:x:0:0:root:/:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n",
	"etc/group":  "root:x:0:\nnogroup:x:65534:\n",
	"etc/hosts":  "127.0.0.1 localhost\n",
	"etc/rc":     diskRC,
	"etc/inittab": "::sysinit:/etc/rc start\n::once:/etc/rc agent\n::once:/etc/rc script\n::once:/etc/rc button\n" +
		"::shutdown:/etc/rc stop\n",
	"etc/acpi/PWRF/00000080": "#!/bin/sh\npoweroff\n",
	"usr/sbin/shutdown":      "#!/bin/sh\ncase \"$*\" in *-r*) reboot ;; *) poweroff ;; esac\n", // the guest agent calls it
	"etc/udhcpc/default.script": "#!/bin/sh\n[ \"$1\" = bound ] || exit 0\nip addr add $ip/$mask dev $interface\n" +
		"[ -z \"$router\" ] || ip route add default via $router\n",
}

// Fetch downloads what Build needs into cache. A test calls it before it enters a network
// namespace.
func (d Disk) Fetch(ctx context.Context, cache string) error {
	_, _, err := d.fetch(ctx, cache)
	return err
}

func (d Disk) fetch(ctx context.Context, cache string) (base *Image, agent string, err error) {
	base, err = Recipe{
		Kernel:   Default.Kernel,
		Modules:  slices.Concat(diskModules, d.Modules),
		Packages: []string{"busybox-static"},
	}.Prepare(ctx, cache)
	if err != nil {
		return nil, "", err
	}
	agent, err = guestAgent(ctx, cache)
	return base, agent, err
}

// populate creates the content of the root file system in the new directory root.
func (d Disk) populate(ctx context.Context, cache, root string) error {
	base, agent, err := d.fetch(ctx, cache)
	if err != nil {
		return err
	}

	initrd, err := os.ReadFile(base.Initrd)
	if err != nil {
		return err
	}

	var buf bytes.Buffer
	a := newArchive(&buf)
	if err := errFirst(addBase(a), Recipe{Programs: d.Programs, Files: []string{agent}}.addPrograms(ctx, a), addApplets(ctx, a),
		d.addFiles(a, base.Kernel), addInitrd(a, initrd), a.close()); err != nil {
		return err
	}

	if err := os.Mkdir(root, 0o755); err != nil {
		return err
	}
	if err := runWithInput(ctx, root, &buf, "busybox", "cpio", "-i", "-u"); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(root, agent), filepath.Join(root, "usr/sbin/qemu-ga")); err != nil {
		return err
	}

	for _, tree := range d.Trees {
		if _, err := run(ctx, "", "cp", "-RL", "--parents", tree, root); err != nil {
			return err
		}
	}

	return nil
}

func (d Disk) addFiles(a *archive, kernel string) error {
	for _, dir := range []string{"proc", "sys", "dev", "run", "tmp", "mnt", "var/lib"} {
		if err := a.dir(dir); err != nil {
			return err
		}
	}

	for name, text := range rootFiles {
		if err := a.file(name, 0o755, []byte(text)); err != nil {
			return err
		}
	}

	for name, local := range d.Files {
		if err := addCopy(a, name, local); err != nil {
			return err
		}
	}

	return errFirst(addCopy(a, "boot/vmlinuz", kernel), a.link("etc/mtab", "/proc/mounts"),
		a.file("etc/script", 0o755, []byte(d.Script)), a.file("etc/shutdown", 0o755, []byte(d.Shutdown)))
}

func addCopy(a *archive, name, local string) error {
	data, err := os.ReadFile(local)
	if err != nil {
		return err
	}
	return a.file(name, 0o755, data)
}

// addApplets links the commands of busybox, for programs that do not start them through its shell.
func addApplets(ctx context.Context, a *archive) error {
	list, err := run(ctx, "", "busybox", "--list")
	if err != nil {
		return err
	}
	for _, name := range strings.Fields(list) {
		if err := a.link("usr/local/bin/"+name, "../../bin/busybox"); err != nil {
			return err
		}
	}
	return nil
}

// addInitrd adds the initramfs base, followed by an archive that replaces its first process.
func addInitrd(a *archive, base []byte) error {
	buf := bytes.NewBuffer(base)
	buf.Write(make([]byte, -buf.Len()&511))
	second := newArchive(buf)
	if err := errFirst(second.file("init", 0o755, []byte(diskInit)), second.close()); err != nil {
		return err
	}
	return a.file("boot/initrd", 0o644, buf.Bytes())
}

// guestAgent returns the absolute path of qemu-ga. Its package is only unpacked, because installing
// it would add a service to this machine. The libraries that it needs are also those of QEMU.
func guestAgent(ctx context.Context, cache string) (string, error) {
	const name = "qemu-guest-agent"
	version, err := run(ctx, "", "dpkg-query", "-W", "-f", "${source:Upstream-Version}", "qemu-system-x86")
	if err != nil {
		return "", err
	}

	path, err := filepath.Abs(filepath.Join(cache, "qemu-ga-"+version))
	if err != nil {
		return "", err
	}

	unlock, err := lock(path + ".lock")
	if err != nil {
		return "", err
	}
	defer unlock()

	if _, err := os.Stat(path); err == nil {
		return path, nil
	}

	work, err := os.MkdirTemp(cache, "guest-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(work)

	if _, err := run(ctx, work, "apt-get", "download", "-q", name); err != nil {
		return "", err
	}

	debs, _ := filepath.Glob(filepath.Join(work, name+"_*.deb"))
	if len(debs) != 1 {
		return "", fmt.Errorf("download of %s left %d packages", name, len(debs))
	}
	if _, err := run(ctx, "", "dpkg-deb", "-x", debs[0], work); err != nil {
		return "", err
	}
	return path, os.Rename(filepath.Join(work, "usr/sbin/qemu-ga"), path)
}
