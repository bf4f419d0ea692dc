package hostconfig

import (
	"net/url"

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

	unmount := a.unmount("/mnt/" + a.export)
	if a.outdated { // the logout fails the requests for which umount would wait
		r.Detach = append(a.removeLogin(iqn), a.otherMountsNote(), unmount)
		return r
	}

	r.Detach = a.ifReleased(unmount+" && "+isNotMounted(allPaths(iqn)), a.removeLogin(iqn))
	return r
}

// removeLogin returns the commands that log out of a target, and keep the host from logging in again.
func (a *attachment) removeLogin(iqn string) []string {
	commands := []string{stopLoginUnit(iqn), iscsiNodes(iqn) + " --logout", iscsiNodes(iqn) + " -o delete"}
	return append(commands, a.removeFstabEntry(iqn)...)
}

// allPaths returns a shell pattern for the devices of a target at all addresses.
func allPaths(iqn string) string { return "/dev/disk/by-path/*-iscsi-" + shell.Word(iqn) + "-lun-0" }

// iscsiNodes returns the start of a command for the records of a target at all addresses.
func iscsiNodes(iqn string) string { return "iscsiadm -m node -T " + shell.Word(iqn) }

// awaitPath returns commands that set a shell variable to the device of a target at one address,
// and wait for udev to create it.
func awaitPath(variable, iqn string, u *url.URL) string {
	link := "/dev/disk/by-path/ip-" + u.Hostname() + ":" + u.Port() + "-iscsi-" + iqn + "-lun-0"
	return variable + "=" + shell.Word(link) + `; for i in $(seq 60); do [ -e "$` + variable + `" ] || sleep 1; done`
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

	anyPath := `"$(realpath ` + allPaths(iqn) + ` | head -n 1)"`
	findMap := `map=$(cat /sys/block/"$(basename ` + anyPath + `)"/holders/*/dm/name)`
	a.addFileSystem(&r, scsiDisk{iqn: iqn, find: findMap + "; disk=/dev/mapper/$map", idPrefix: "dm-uuid-mpath-"})
	r.Detach = []string{findMap}

	if a.outdated {
		r.Detach = append(r.Detach, `multipathd disablequeueing map "$map"`)
	}

	// A map that is still in use cannot be removed. It would accept the volume at another gateway
	// as a new path, under an old cache. The logout therefore depends on the steps before it.
	const removeMap = `{ [ -z "$map" ] || multipath -R 5 -f "$map"; }`
	release := a.unmount("/mnt/"+a.export) + " && " + removeMap
	r.Detach = append(r.Detach, a.ifReleased(release, a.removeLogin(iqn))...)
	return r
}
