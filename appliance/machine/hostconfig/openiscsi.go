package hostconfig

import (
	"net/url"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/shell"
)

// loginNote precedes the login, which takes two minutes to fail if nothing answers.
const loginNote = "# If the login waits, check the address and the firewall. " +
	"If it is refused, the gateway's events say why."

// These suffixes let a command of iscsiadm be repeated. They accept its exit codes ISCSI_ERR_SESS_EXISTS
// and ISCSI_ERR_NO_OBJS_FOUND; see iscsiadm(8).
const (
	orLoggedIn = " || [ $? = 15 ]"
	orGone     = " || [ $? = 21 ]"
)

func (a *attachment) openISCSI(iqn string, u *url.URL) api.AttachRecipe {
	node := iscsiNodes(iqn) + " -p " + shell.Word(u.Host)
	r := api.AttachRecipe{
		ID:         "linux-iscsi",
		On:         "Linux over iSCSI (open-iscsi), as root" + a.secretsNote(),
		SaveSecret: a.saveSecret(),
	}

	r.Lines = append(recipe.Preparation(recipe.LinuxISCSI), newNode(iqn, node)...)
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

	r.Lines = append(r.Lines, loginNote, node+" --login"+orLoggedIn)
	if !a.isPoint {
		set("startup", "automatic")
	}

	r.Lines = append(r.Lines, a.startLoginUnit(iqn)...)
	a.addFileSystem(&r, scsiDisk{iqn: iqn, find: awaitPath("disk", iqn, u), idPattern: "wwn-*", isPath: true})
	r.Detach = a.detachOpenISCSI(iqn)
	return r
}

// anyGeneration is a regular expression for the end of a target name in any generation.
const anyGeneration = "(" + iscsi.GenerationMark + "[0-9]+)?"

// newNode returns the commands that create the record of a target.
//
// A host that still has the volume under an earlier generation gets no record, and so no login.
// multipathd would add the new path to the old map, under its old cache. A line in /etc/fstab stays
// valid, except for the name of its unit.
func newNode(iqn, node string) []string {
	create := node + ",1 -o new"
	base, generation := iscsi.CutGeneration(iqn)
	if generation == 0 {
		return []string{create}
	}

	earlier := "iscsiadm -m node 2>/dev/null | grep -E " + shell.Word(base+anyGeneration+"$") + " | grep -v " + shell.Word(iqn+"$")
	rename := "s/" + loginUnitOf(base+anyGeneration) + "/" + loginUnitOf(iqn) + "/"
	return []string{
		"if " + earlier + `; then echo "Remove this old attachment first, with the steps for --replace." >&2; false; else ` + create + "; fi",
		"[ ! -e /etc/fstab ] || sed -i -E " + shell.Word(rename) + " /etc/fstab",
	}
}

// detachOpenISCSI returns the commands that detach a target, with or without dm-multipath. They
// must handle both, because the gateway cannot know whether multipathd has taken the disk.
//
// A map that outlives the logout would accept the volume at another gateway as a new path, under an
// old cache. A host with a map therefore logs out only after it has removed the map.
func (a *attachment) detachOpenISCSI(iqn string) []string {
	const paths = `/dev/disk/by-path/*-iscsi-"$target"-lun-0`
	const removeMap = `{ [ -z "$map" ] || multipath -R 5 -f "$map"; }`
	findMap := []string{
		"dir=$1 map=",
		`target=$(iscsiadm -m node 2>/dev/null | grep -m 1 -oE "$2` + anyGeneration + `\$" || echo "$2")`,
		"disk=$(realpath " + paths + " 2>/dev/null | head -n 1)",
		`for holder in /sys/block/"${disk##*/}"/holders/*/dm; do`,
		`  if grep -qs ^mpath- "$holder/uuid"; then map=$(cat "$holder/name"); fi`,
		"done",
	}
	findMap = append(findMap, findEntries(`"`+loginUnitOf("$target")+`"`)...)

	logout := []string{`iscsiadm -m node -T "$target" --logout` + orGone, `iscsiadm -m node -T "$target" -o delete` + orGone}
	base, _ := iscsi.CutGeneration(iqn) // the host may use an earlier generation
	arguments := []string{"/mnt/" + a.export, base}
	if !a.outdated {
		release := append(a.unmount(), isNotMounted(paths), removeVolumes, removeMap)
		detach := slices.Concat(stopLoginUnit(), logout, a.disableEntries())
		return callDetach("detach_iscsi", slices.Concat(findMap, a.ifReleased(release, detach)), arguments...)
	}

	// Either branch fails the requests for which umount would wait. The lines in /etc/fstab stay,
	// because the volume has the same identity at its new gateway.
	failRequests := slices.Concat(
		[]string{`if [ -n "$map" ]; then`, `  multipathd disablequeueing map "$map"`, "else"},
		indent(logout),
		[]string{"fi"})

	logoutAfterMap := slices.Concat([]string{`if [ -n "$map" ]; then`}, indent(logout), []string{"fi"})
	release := a.ifReleased(append(a.unmount(), removeVolumes, removeMap), logoutAfterMap)
	return callDetach("remove_iscsi", slices.Concat(findMap, stopLoginUnit(), failRequests, release), arguments...)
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

// multipath names the disk by its device. The WWID that scsi_id prints is not the one that Debian's
// udev rules give to multipath.
func (a *attachment) multipath(iqn string, u *url.URL) api.AttachRecipe {
	r := api.AttachRecipe{
		ID:     "multipath",
		On:     "Linux with dm-multipath, after the login; needed on every host on which multipathd takes the disk",
		Detach: a.detachOpenISCSI(iqn),
	}

	r.Lines = append(recipe.Preparation(recipe.Multipath),
		awaitPath("device", iqn, u),
		`multipath -a "$(realpath "$device")"`,
		"multipath",
		"multipathd reconfigure")

	anyPath := `"$(realpath ` + allPaths(iqn) + ` | head -n 1)"`
	findMap := `map=$(cat /sys/block/"$(basename ` + anyPath + `)"/holders/*/dm/name)`
	a.addFileSystem(&r, scsiDisk{iqn: iqn, find: findMap + "; disk=/dev/mapper/$map", idPattern: "dm-uuid-*mpath-*"})
	return r
}
