package hostconfig

import (
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/target/shell"
)

// The lines of /etc/fstab belong to the administrator, who may change their mount points and options.
// The commands in this file therefore find a volume's lines by their devices, and never delete one.
// They work on the disk in the shell variable disk, and on all devices that are built on it.

// detachedMark begins the lines of a volume while it is detached.
const detachedMark = "#weir-detached "

// isFileSystem succeeds if the device in the shell variable device has a file system.
const isFileSystem = `blkid -p "$device" | grep -q 'USAGE="filesystem"'`

// fstabEntries defines a shell function that prints the number, the device, the options and the mount
// point of each line for the disk. $1 is the text before such lines. A line that has the unit $2
// counts even if its device is gone.
//
// A line with UUID= or LABEL= also matches the original of an imported disk, so it belongs to the
// device that is mounted there. Otherwise udev's links decide, as blkid would wait for a lost gateway.
var fstabEntries = defineFunction("fstab_entries", strings.Split(
	`devices=$(lsblk -nrpo NAME "$disk" 2>/dev/null || true)
grep -ns "^$1" /etc/fstab | sed "s/:$1/ /" | tr -d '"' | while read -r line source dir type flags rest; do
  case $dir in *\\040*) dir=$(printf %s "$dir" | sed 's/\\040/ /g');; esac
  case $source in
    /dev/*|/run/weir-attach/*) ;;
    [A-Z]*=*) source=$(findmnt -fnvo SOURCE -M "$dir" || echo "/dev/disk/by-$(echo "${source%%=*}" | tr A-Z a-z)/${source#*=}");;
    *) continue;;
  esac
  match=; case $flags in *"${2:-no unit}"*) match=1;; esac
  for device in "$disk" $devices; do [ ! "$source" -ef "$device" ] || match=1; done
  [ -z "$match" ] || printf '%s\n' "$line $source ${flags:-defaults} $dir"
done`, "\n"))

// mountVolume defines a shell function that mounts the file systems of the disk as /etc/fstab says.
// $1 is a pattern for the stable names of the disk and its partitions. $2 and $3 are the mount point
// and the options for a disk that has no line yet. A line from the disk's time as a local one gets
// those options too, because the boot would otherwise fail before the network is up.
//
// Only a single file system is mounted without being asked for. Of several, some may be snapshots,
// or belong to a VM. For that reason, the disks of Proxmox VE's guests do not count at all.
var mountVolume = defineFunction("mount_volume", strings.Split(
	`for device in $(lsblk -nrpo NAME "$disk"); do
  blkid -p "$device" | grep -q LVM2_member || continue
  [ ! -e /etc/lvm/devices/system.devices ] || lvmdevices --adddev "$device"
  for group in $(pvs --noheadings -o vg_name "$device"); do vgchange -aay "$group"; done
done
fstab_entries '`+detachedMark+`' | while read -r line rest; do sed -i "${line}s/^`+detachedMark+`//" /etc/fstab; done
fstab_entries '' | grep -v _netdev | while read -r line rest; do sed -i -E "${line}s/[^[:space:]]+/&,$3/4" /etc/fstab; done
if [ -z "$(fstab_entries '')" ]; then
  set -- "$2 auto $3 0 0" $(for device in $(lsblk -nrpo NAME "$disk" | grep -v -e '--[0-9]*--disk--' | sort -u); do
    `+isFileSystem+` || continue
    for name in $1 $device; do if [ "$name" -ef "$device" ]; then echo "$name"; break; fi; done
  done)
  if [ $# != 2 ]; then
    echo "$disk has $(($# - 1)) file systems. Add a line to /etc/fstab for each that you need, and repeat these commands." >&2
    entry=$1; shift; for name; do echo "$name DIRECTORY ${entry#* }" >&2; done; return 1
  fi
  `+recipe.EndFstabLine+`
  printf '%s\n' "$2 $1" >> /etc/fstab
fi
`+withSystemd("systemctl daemon-reload")+`
fstab_entries '' | while read -r line source flags dir; do
  case $dir,$flags, in none,*|swap,*|*,noauto,*|*,x-systemd.automount,*) continue;; esac
  findmnt -S "$source" -M "$dir" && continue
  if findmnt -M "$dir"; then echo "Another disk is mounted at $dir. Unmount it, and repeat these commands." >&2; return 1; fi
  mkdir -p "$dir" && mount --target "$dir" || return
done`, "\n"))

// fstabEntry is the line of /etc/fstab that the steps write for a volume that has none.
type fstabEntry struct {
	dir, options string
}

// mountEmpty returns the commands for a volume that had no data, and so has its file system on the
// whole disk. device is a shell word for its stable name, and checked is one that fails if that is empty.
func (e fstabEntry) mountEmpty(device, checked string) []string {
	rest := e.dir + " auto " + e.options + " 0 0"
	return []string{
		recipe.EndFstabLine,
		"cut -d ' ' -f 1 /etc/fstab | grep -qxF " + device + ` || printf '%s %s\n' ` + checked + " " + shell.Word(rest) + " >> /etc/fstab",
		withSystemd("systemctl daemon-reload"),
		"mkdir -p " + shell.Word(e.dir) + " && { findmnt -S " + checked + " || mount " + checked + "; }",
	}
}

// mountExisting returns the commands for a volume with any content. disk is a shell word, and names
// is a shell pattern for the stable names of the disk and its partitions.
func (e fstabEntry) mountExisting(disk, names string) []string {
	call := "disk=" + disk + " && mount_volume " + shell.Join(names, e.dir, e.options)
	return slices.Concat(fstabEntries, mountVolume, []string{call})
}

// findEntries returns the commands that remember the disk's lines, and the logical volumes on it, for
// the commands below. They run first, because a logout removes the devices. unit is a shell word.
func findEntries(unit string) []string {
	return []string{
		`entries=$(fstab_entries '' ` + unit + ` | sort -rn)`,
		`volumes=$(lsblk -nrpo TYPE,NAME "$disk" $(echo "$entries" | cut -d ' ' -f 2) 2>/dev/null | sed -n 's/^lvm //p' | tac)`,
	}
}

const (
	// unmountEntries succeeds if the file systems of those lines are not mounted any more. Another
	// disk may be mounted at the same directory, so it first compares the devices that still exist.
	// It checks again if umount fails, because systemd also unmounts a disk whose device has gone.
	unmountEntries = `echo "$entries" | ( unmounted() { ! findmnt ${source:+-S "$source"} -M "${dir:-none}" >/dev/null; }; ` +
		`while read -r line source flags dir; do [ -e "$source" ] || source=; unmounted || umount "$dir" || unmounted || exit; done )`

	// removeVolumes succeeds if the logical volumes are inactive. They would otherwise keep their
	// cache and their dead disk after the next attachment. LVM's own commands need a readable disk.
	removeVolumes = `( for volume in $volumes; do [ ! -e "$volume" ] || dmsetup remove --retry "$volume" || exit; done )`
)

// disableEntries returns the commands that turn those lines into comments, which mountVolume undoes.
func (a *attachment) disableEntries() []string {
	if a.isPoint { // a line with its UUID is that of the volume
		return nil
	}

	return []string{
		`for line in $(echo "$entries" | cut -d ' ' -f 1); do sed -i "${line}s/^/` + detachedMark + `/" /etc/fstab; done`,
		withSystemd("systemctl daemon-reload"),
	}
}
