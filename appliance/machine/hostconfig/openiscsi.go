package hostconfig

import (
	"net/url"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// loginNote precedes the login, which takes two minutes to fail if nothing answers.
const loginNote = "# If the login waits, check the address and the firewall. " +
	"If it is refused, the gateway's events say why."

func (a *attachment) openISCSI(iqn string, u *url.URL) api.AttachRecipe {
	node := iscsiNodes(iqn) + " -p " + shell.Word(u.Host)
	r := api.AttachRecipe{
		ID:         "linux-iscsi",
		On:         "Linux over iSCSI (open-iscsi), as root" + a.secretsNote(),
		SaveSecret: a.saveSecret(),
	}

	r.Lines = []string{node + ",1 -o new"}
	set := func(key, value string) {
		r.Lines = append(r.Lines, node+" -o update -n node."+key+" -v "+value)
	}

	if a.user != "" {
		set("session.auth.authmethod", "CHAP")
		set("session.auth.username", shell.Word(a.user))
		set("session.auth.password", secretFromFile(a.user))
	}

	if a.user != "" && a.gateway != "" {
		set("session.auth.username_in", shell.Word(a.gateway))
		set("session.auth.password_in", secretFromFile(a.gateway))
	}

	// A point may be gone at the next boot. Some distributions make every new record automatic.
	if a.isPoint {
		set("startup", "manual")
	}

	r.Lines = append(r.Lines, loginNote, node+" --login")
	if !a.isPoint {
		set("startup", "automatic")
	}

	r.Lines = append(r.Lines, a.startLoginUnit(iqn)...)
	a.addFileSystem(&r, scsiDisk{iqn: iqn, find: awaitPath("disk", iqn, u), idPrefix: "wwn-"})

	logout := iscsiNodes(iqn) + " --logout"
	deleteRecords := iscsiNodes(iqn) + " -o delete"
	if a.outdated { // the logout fails the requests for which umount would wait
		r.Detach = []string{stopLoginUnit(iqn), logout, deleteRecords, a.otherMountsNote(), a.unmount()}
		return r
	}

	r.Detach = []string{stopLoginUnit(iqn), a.otherMountsNote(), a.unmount() + " && " + logout, deleteRecords}
	r.Detach = append(r.Detach, a.removeFstabEntry(iqn)...)
	return r
}

// iscsiNodes returns the start of a command for the records of a target at all addresses.
func iscsiNodes(iqn string) string { return "iscsiadm -m node -T " + shell.Word(iqn) }

// awaitPath returns commands that set a shell variable to the device of a target at one address,
// and wait for udev to create it.
func awaitPath(variable, iqn string, u *url.URL) string {
	link := "/dev/disk/by-path/ip-" + u.Hostname() + ":" + u.Port() + "-iscsi-" + iqn + "-lun-0"
	return variable + "=" + shell.Word(link) + `; for i in $(seq 60); do [ -e "$` + variable + `" ] || sleep 1; done`
}

// unmount returns a command that succeeds if nothing is mounted any more where addFileSystem mounts
// the volume.
func (a *attachment) unmount() string {
	dir := shell.Word("/mnt/" + a.export)
	command := "{ ! grep -qF " + shell.Word(" /mnt/"+a.export+" ") + " /proc/mounts || umount " + dir + "; }"
	if a.readOnly {
		command += " && " + a.removeOverlay()
	}
	return command
}

func (a *attachment) otherMountsNote() string {
	if a.outdated {
		return "# Requests now fail. Stop the programs that use the disk. If it is mounted elsewhere or has active LVM volumes, release those."
	}
	return "# If the disk is mounted elsewhere or has active LVM volumes, release those now. " +
		"Remove your own lines for it from /etc/fstab."
}

// multipathSettings make requests wait for 60 path checks, which is 5 minutes by default, while the
// gateway is unreachable. Without them, multipathd shortens the wait of open-iscsi to 5 seconds,
// and then fails the requests. See multipath.conf(5).
//
// They also name the map mpathX instead of after its WWID, which has commas on Debian. The device
// mapper escapes those in the map's name. multipathd then loses track of the map, and never uses a
// failed path again.
const multipathSettings = `devices {\n  device {\n    vendor "WEIR"\n    product ".*"\n    no_path_retry 60\n    user_friendly_names yes\n  }\n}\n`

// multipath names the disk by its device. The WWID that scsi_id prints is not the one that Debian's
// udev rules give to multipath.
func (a *attachment) multipath(iqn string, u *url.URL) api.AttachRecipe {
	r := api.AttachRecipe{ID: "multipath", On: "Linux with dm-multipath, after the login; needed on every host on which multipathd takes the disk"}
	r.Lines = []string{
		"mkdir -p /etc/multipath/conf.d",
		"printf " + shell.Word(multipathSettings) + " > /etc/multipath/conf.d/weir.conf",
		awaitPath("device", iqn, u),
		`multipath -a "$(realpath "$device")"`,
		"multipath",
		"multipathd reconfigure",
	}

	anyPath := `"$(realpath /dev/disk/by-path/*-iscsi-` + shell.Word(iqn) + `-lun-0 | head -n 1)"`
	findMap := `map=$(cat /sys/block/"$(basename ` + anyPath + `)"/holders/*/dm/name)`
	a.addFileSystem(&r, scsiDisk{iqn: iqn, find: findMap + "; disk=/dev/mapper/$map", idPrefix: "dm-uuid-mpath-"})
	r.Detach = []string{stopLoginUnit(iqn), findMap}

	if a.outdated {
		r.Detach = append(r.Detach, `multipathd disablequeueing map "$map"`)
	}

	// A map that is still in use cannot be removed. It would accept the volume at another gateway
	// as a new path, under an old cache. The logout therefore depends on the steps before it.
	const removeMap = `{ [ -z "$map" ] || multipath -R 5 -f "$map"; }`
	logout := iscsiNodes(iqn) + " --logout"
	release := strings.Join([]string{a.unmount(), removeMap, logout}, " && ")
	r.Detach = append(r.Detach, a.otherMountsNote(), release, iscsiNodes(iqn)+" -o delete")
	r.Detach = append(r.Detach, a.removeFstabEntry(iqn)...)
	return r
}
