package hostconfig

import (
	"regexp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// notInUnitName matches the characters of an export's name that systemd does not accept in the name
// of a unit or its directory.
var notInUnitName = regexp.MustCompile(`[^A-Za-z0-9_.@-]`)

// linuxOverNBD returns the recipe for the package's unit weir-attach@.service. gateway is HOST:PORT
// or unix:/PATH. The unit and the paths keep their names when export gets another generation.
func (a *attachment) linuxOverNBD(gateway, export string) api.AttachRecipe {
	name := notInUnitName.ReplaceAllString(a.export, "_")
	unit := "weir-attach@" + name
	settings := "/etc/weir/attach-" + name + ".conf"
	disk := "/run/weir-attach/" + name + "/disk"
	dir := "/mnt/" + name

	r := api.AttachRecipe{ID: "linux-nbd", On: "Linux over NBD, with Weir's package installed, as root; the disk is " + disk}
	r.Lines = []string{shell.Join("printf", `%s\n`, "VOLUME="+export, "GATEWAY="+gateway) + " > " + settings}
	r.Detach = a.detachLinuxNBD(name)
	start := []string{
		"# The last command waits for the gateway. If it does not return, this shows why in another terminal:",
		"#   journalctl -u 'weir-attach@*'",
		"systemctl restart " + unit,
	}

	if a.isPoint { // it may be gone at the next boot
		r.Lines = append(r.Lines, start...)
		r.Mount = a.mountPoint("disk="+disk, dir)
		return r
	}

	r.Lines = append(r.Lines, "systemctl enable "+unit)
	r.Lines = append(r.Lines, start...)
	if a.isEmpty { // the command may be run again later, so it leaves a disk alone on which blkid recognizes anything
		r.Format = []string{"blkid -p " + disk + " || mkfs.ext4 " + disk}
	}

	// With x-systemd.requires, a restart of the unit would unmount the file system.
	entry := fstabEntry{dir: dir, options: "_netdev,nofail,x-systemd.after=" + unit + ".service"}
	if a.isEmpty {
		r.Mount = entry.mountEmpty(disk, disk)
	} else {
		r.Mount = entry.mountExisting(disk, disk+"*")
	}
	return r
}

// detachLinuxNBD returns the commands that detach the instance name of weir-attach@.service.
func (a *attachment) detachLinuxNBD(name string) []string {
	const variables = `dir=/mnt/$1 disk=/run/weir-attach/$1/disk unit=weir-attach@$1`
	const force = `[ ! -e "$disk" ] || weir volume detach --force "$disk"` // ends the requests that wait for the gateway
	const disable = `systemctl disable --now "$unit"`
	const removeSettings = `rm -f "/etc/weir/attach-$1.conf"`

	find := append([]string{variables}, findEntries(`"$unit.service"`)...)
	if a.outdated {
		body := slices.Concat(find, []string{force}, a.ifReleased(append(a.unmount(), removeVolumes), []string{disable}))
		return callDetach("remove_nbd", body, name)
	}

	detach := slices.Concat([]string{disable}, a.disableEntries(), []string{removeSettings})
	if a.isPoint {
		detach = []string{`systemctl stop "$unit"`, removeSettings}
	}

	body := slices.Concat(
		find,
		[]string{"# If the gateway is lost, remove the # from the next line.", "# " + force},
		a.ifReleased(append(a.unmount(), isNotMounted(`"$disk"`), removeVolumes), detach))
	return callDetach("detach_nbd", body, name)
}
