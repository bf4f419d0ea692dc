package hostconfig

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// scsiDisk says how a Linux host finds a volume that it has attached over iSCSI.
type scsiDisk struct {
	iqn       string
	find      string // commands that set the shell variable disk
	idPattern string // matches the names in /dev/disk/by-id that have the volume's identity
	isPath    bool   // the disk is a SCSI device, which multipathd may have taken
}

// addFileSystem adds the commands for a file system on Linux.
func (a *attachment) addFileSystem(r *api.AttachRecipe, d scsiDisk) {
	if a.isEmpty { // the commands may be run again later, so they leave a disk alone on which blkid recognizes anything
		r.Format = []string{d.find, `blkid -p "$disk" || mkfs.ext4 "$disk"`}
	}

	dir := shell.Word("/mnt/" + a.export)
	if a.isPoint {
		r.Mount = a.mountPoint(d.find, dir)
		return
	}

	entry := fstabEntry{
		dir:     "/mnt/" + a.export,
		options: "_netdev,nofail,x-systemd.device-timeout=0,x-systemd.after=" + loginUnitOf(d.iqn),
	}

	// The file system's UUID would also match every point and clone of the volume.
	r.Mount = []string{
		d.find,
		"udevadm settle; id=$(find -L /dev/disk/by-id -name " + shell.Word(d.idPattern) + ` -samefile "$disk" | head -n 1)`,
	}

	// udev marks a path before multipathd has built its map, which then takes over the name.
	if d.isPath {
		r.Mount = append(r.Mount, `if udevadm info "$disk" | grep -q DM_MULTIPATH_DEVICE_PATH=1; then id=; fi`)
	}

	const id = `"${id:?udev has no name for $disk; if multipathd has taken the disk, use the steps for dm-multipath}"`
	if a.isEmpty {
		r.Mount = append(r.Mount, entry.mountEmpty(`"$id"`, id)...)
	} else {
		r.Mount = append(r.Mount, entry.mountExisting(id, "/dev/disk/by-id/"+d.idPattern)...)
	}
}

// mountPoint returns the commands that mount a point or a clone until the next boot. findDisk sets
// the shell variable disk, and dir is quoted.
//
// A file system that was mounted at the time of the point must replay its journal, which needs a
// writable disk. Options such as noload would hide the latest synced files. A read-only export
// therefore gets a snapshot device, which keeps the replayed blocks in an unlinked sparse file.
func (a *attachment) mountPoint(findDisk, dir string) []string {
	find := []string{
		findDisk,
		"# Of several file systems, this selects the largest. For another, set disk to its device.",
		`for device in $(lsblk -nrpbo SIZE,NAME "$disk" | sort -n | cut -d ' ' -f 2); do ` +
			"if " + isFileSystem + "; then disk=$device; fi; done",
	}

	if !a.readOnly {
		return append(find,
			"# Absolute paths in links and settings on the clone lead to the live data. Start its services only on another host.",
			mountOnce("", `"$disk"`, dir))
	}

	overlay := "/dev/mapper/" + a.overlayName()
	return append(find,
		"# The file system must replay its journal. These commands keep those writes in a temporary file on this host.",
		"if [ ! -e "+overlay+" ]; then",
		`  file=$(mktemp -p /var/tmp); truncate -s 4G "$file"; loop=$(losetup --find --show "$file"); rm "$file"`,
		"  dmsetup create "+a.overlayName()+` --table "0 $(blockdev --getsz "$disk") snapshot $disk $loop N 8"; `+
			`losetup --detach "$loop"`,
		"fi",
		mountOnce("-o ro ", overlay, dir))
}

// mountOnce returns a command that mounts a device, unless that is mounted there already. Both are
// shell words.
func mountOnce(options, device, dir string) string {
	return fmt.Sprintf("mkdir -p %[3]s && { findmnt -S %[2]s -M %[3]s || mount %[1]s%[2]s %[3]s; }", options, device, dir)
}

// overlayName returns the name of the snapshot device of mountPoint. It needs no quoting.
func (a *attachment) overlayName() string {
	return "weir-" + notInUnitName.ReplaceAllString(a.export, "_")
}

// removeOverlay returns a command that succeeds if that device does not exist any more.
func (a *attachment) removeOverlay() string {
	return "{ [ ! -e /dev/mapper/" + a.overlayName() + " ] || dmsetup remove --retry " + a.overlayName() + "; }"
}

// unmount returns commands that succeed if the disk is not mounted any more where the steps or
// /etc/fstab have put it. A point is at the directory in the shell variable dir.
func (a *attachment) unmount() []string {
	if !a.isPoint {
		return []string{unmountEntries}
	}

	const unmounted = `! grep -qF " $dir " /proc/mounts` // checked twice, as in unmountEntries
	commands := []string{"{ " + unmounted + ` || umount "$dir" || ` + unmounted + "; }"}
	if a.readOnly {
		commands = append(commands, a.removeOverlay())
	}
	return commands
}

// isNotMounted returns a command that prints the mount points on some devices and on those that are
// built on them, and succeeds if there are none.
func isNotMounted(devices string) string {
	return "! lsblk -nro MOUNTPOINT " + devices + " 2>/dev/null | grep ."
}

// ifReleased returns commands that detach a disk only if all commands of release succeed. Detaching
// a mounted disk loses its cached writes, and a host that is half detached does not unmount it
// safely at a shutdown.
func (a *attachment) ifReleased(release, detach []string) []string {
	const refusal = `echo "The disk of ${1##*/} is still in use, so it stays attached. ` +
		`Unmount it, and repeat these commands." >&2`
	return slices.Concat(
		[]string{a.otherMountsNote()},
		strings.Split("if "+strings.Join(release, " &&\n  "), "\n"),
		[]string{"then"},
		indent(detach),
		[]string{"else", "  " + refusal, "  false", "fi"})
}

// defineFunction returns the definition of a shell function. A recipe for several volumes has equal
// definitions only once.
func defineFunction(name string, body []string) []string {
	return slices.Concat([]string{name + "() {"}, indent(body), []string{"}"})
}

// callDetach returns commands that define a shell function, which may use fstabEntries, and call it
// in their last line.
func callDetach(name string, body []string, arguments ...string) []string {
	return slices.Concat(fstabEntries, defineFunction(name, body), []string{name + " " + shell.Join(arguments...)})
}

func indent(lines []string) []string {
	indented := make([]string, len(lines))
	for i, line := range lines {
		indented[i] = "  " + line
	}
	return indented
}

func (a *attachment) otherMountsNote() string {
	if a.outdated {
		return "# Requests now fail. Stop the programs that use the disk. If it is mounted outside /etc/fstab, unmount it."
	}
	return "# If the disk is mounted outside /etc/fstab, unmount it now."
}
