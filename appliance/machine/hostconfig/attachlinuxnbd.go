package hostconfig

import (
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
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
	entry := disk + " " + dir + " auto _netdev,nofail,x-systemd.after=" + unit + ".service 0 0"
	entryPattern := "^" + strings.ReplaceAll(disk, ".", `\.`) + " "
	r.Mount = []string{
		recipe.EndFstabLine,
		"grep -qs " + shell.Word(entryPattern) + " /etc/fstab || echo " + shell.Word(entry) + " >> /etc/fstab",
		"systemctl daemon-reload",
		"mkdir -p " + dir + " && mount " + dir,
	}

	return r
}

// detachLinuxNBD returns the commands that detach the instance name of weir-attach@.service.
func (a *attachment) detachLinuxNBD(name string) []string {
	const variables = `dir=/mnt/$1 disk=/run/weir-attach/$1/disk unit=weir-attach@$1`
	const force = `weir volume detach --force "$disk"` // ends the requests that wait for the gateway
	const disable = `systemctl disable --now "$unit"`
	const removeSettings = `rm "/etc/weir/attach-$1.conf"`

	if a.outdated {
		body := []string{variables, force, a.otherMountsNote(), `umount "$dir"`, disable}
		return callFunction("remove_nbd", body, name)
	}

	detach := []string{disable, `sed -i "\|^$disk |d" /etc/fstab`, "systemctl daemon-reload", removeSettings}
	if a.isPoint {
		detach = []string{`systemctl stop "$unit"`, removeSettings}
	}

	body := slices.Concat(
		[]string{variables, "# If the gateway is lost, remove the # from the next line.", "# " + force},
		a.ifReleased(append(a.unmount(), isNotMounted(`"$disk"`)), detach))
	return callFunction("detach_nbd", body, name)
}
