package prepare

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	rulesFile = "/etc/udev/rules.d/61-weir-copy.rules" // after the rules that identify disks, and before those of LVM
	unit      = "weir-copy.service"
	bootDir   = "/boot/weir-original" // the generators of boot menus do not look into it

	notice             = "# Lets a copy of this server boot as a virtual machine. To remove it, run: weir protect server --unprepare\n"
	disableDevicesFile = "/bin/mv " + host.LVMDevicesFile + " " + host.LVMDevicesFile + ".source"
)

// file is one of the added files.
type file struct {
	path    string
	mode    os.FileMode
	program string // if set, the file is added only if this program is installed
	text    string
}

// files returns the files in the order of installation. The rules come last, because they mark the
// server as prepared.
func (s State) files() []file {
	return []file{
		{"/etc/systemd/system/" + unit, 0o644, "", unitText},
		{"/etc/initramfs-tools/hooks/weir-copy", 0o755, "mkinitramfs", hookText},
		{"/etc/dracut.conf.d/weir-copy.conf", 0o644, "dracut", dracutText},
		{rulesFile, 0o644, "", s.rules()},
	}
}

// unitText is never enabled. The rule for a copy's disks starts it. The scan covers disks that LVM
// has ignored until then.
const unitText = notice + `[Unit]
Description=Let LVM use the disks of this copy
DefaultDependencies=no
After=systemd-remount-fs.service
ConditionPathExists=` + host.LVMDevicesFile + `

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=` + disableDevicesFile + `
ExecStart=-/sbin/lvm pvscan --cache
ExecStart=-/sbin/lvm vgchange -aay
`

// hookText need not copy the rules, because udev's own hook copies all local rules.
const hookText = "#!/bin/sh\n" + notice + `[ "$1" = prereqs ] && exit 0
(
	. /usr/share/initramfs-tools/hook-functions
	manual_add_modules virtio_pci virtio_blk
)
exit 0
`

// dracutText names only drivers that the kernel has. After a missing one, dracut skips the rest of
// add_drivers and still succeeds, so the server could lose the driver of its own disk.
const dracutText = notice + `for weir_driver in virtio_pci virtio_blk; do
	if PATH=$PATH:/usr/sbin:/sbin modinfo -k "${kernel:-$(uname -r)}" $weir_driver >/dev/null 2>&1; then
		add_drivers+=" $weir_driver "
	fi
done
install_optional_items+=" ` + rulesFile + ` "
`

// write replaces the file atomically if its content differs. It reports whether the file is new.
func (f file) write(h host.Host) (created bool, err error) {
	path := h.Path(f.path)
	old, err := os.ReadFile(path)
	if err == nil && string(old) == f.text {
		return false, nil
	}

	created = errors.Is(err, os.ErrNotExist)
	if err = os.MkdirAll(filepath.Dir(path), 0o755); err == nil {
		err = durable.ReplaceWith(path, f.mode, func(w io.Writer) error { _, err := io.WriteString(w, f.text); return err })
	}
	if err != nil {
		return created, fmt.Errorf("writing %s: %w", f.path, err)
	}
	return created, nil
}

var errBusy = fmt.Errorf("%w: another process is changing the preparation of this server", api.ErrConflict)

// lock keeps other commands and the agent out until the returned file is closed.
func lock(h host.Host) (*os.File, error) {
	f, err := os.Open(h.Path("/etc/udev"))
	if err != nil {
		return nil, fmt.Errorf("%w: only a server with udev can be prepared: %v", host.ErrUnsupported, err)
	}

	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // it was only read
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, errBusy
		}
		return nil, fmt.Errorf("locking /etc/udev: %w", err)
	}

	return f, nil
}
