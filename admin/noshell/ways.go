package noshell

import (
	"slices"
	"strings"
)

// Way describes how the work of a command is done on an appliance.
type Way struct {
	Text string // complete sentences; a name in curly quotes is a label in the console
	Link string // the page in this daemon's console; empty if it may be in that of another
}

// CommandsPath is the part of the console that explains how to run commands from another computer.
const CommandsPath = "/system#commands"

const guide = "/manual/guide/maintain-appliance.md"

var (
	bySetup    = Way{"On a new appliance, enter a join token in the set-up form instead.", "/manual/appliance.md#the-image"}
	bySettings = Way{"On an appliance, use “Settings” on the page System instead.", "/system#settings"}
	byRescue   = Way{"An appliance has no shell, so attach its data disk to another VM for this step.", guide + "#repair-files-on-the-data-disk"}
	byPackage  = Way{"An appliance cannot reach the host of a VM, so install the Debian package on that host.", "/manual/guide/protect-vm.md"}
	byGrowth   = Way{"An appliance does not shorten a lock or the minimum retention, so enlarge its data disk instead.", "/system#capacity"}
)

// buttons lists the commands that a control of the console replaces, if they are given without
// flags other than those of the failover page.
var buttons = map[string]Way{
	"weir alert list":         {"On an appliance, use “Alerts” on the page Settings instead.", ""},
	"weir cluster remove":     {"On an appliance, use “Remove a node” on the page Cluster of a node instead.", ""},
	"weir cluster replace":    {"On an appliance, use “Replace a lost node” on the page Cluster of a node instead.", ""},
	"weir cluster status":     {"On an appliance, open the page Cluster instead.", "/cluster"},
	"weir cluster token":      {"On an appliance, use “Add a node or gateway” on the page Cluster of a node instead.", ""},
	"weir disk detach":        {"On an appliance, use “Detach disk” on the volume's page at its gateway instead.", ""},
	"weir disk list":          {"On an appliance, use “Standby disks” on the page Cluster instead.", "/cluster#h-disks"},
	"weir events":             {"On an appliance, open the page Events instead.", ""},
	"weir failback":           {"On an appliance, use “Fail back” on the page Fail over of the standby site instead.", ""},
	"weir failover":           {"On an appliance, use “Fail over” in the console of a node instead.", ""},
	"weir group quota":        {"On an appliance, use “Set the quota” in the settings of the group instead.", "/groups"},
	"weir group show":         {"On an appliance, open the group's page under Storage instead.", ""},
	"weir job cancel":         {"On an appliance, open the page Jobs instead.", "/jobs"},
	"weir job list":           {"On an appliance, open the page Jobs instead.", "/jobs"},
	"weir machine list":       {"On an appliance, open the page Machines instead.", "/machines"},
	"weir migrate abort":      {"On an appliance, use “Cancel migration” on the page Migration of the gateway instead.", ""},
	"weir migrate close":      {"On an appliance, use “Close migration” on the page Migration of the gateway instead.", ""},
	"weir migrate finish":     {"On an appliance, use “Finish the move” on the page Migration of a node instead.", ""},
	"weir migrate start":      {"On an appliance, use “Start migration” on the page Migration of the gateway instead.", ""},
	"weir scrub":              {"On an appliance, use “Scrub the store” on the page Cluster instead.", ""},
	"weir snapshot retention": {"On an appliance, use “Retention” in the settings of the group instead.", "/groups"},
	"weir volume access":      {"On an appliance, use “Edit access rules” on the volume's page at its gateway instead.", ""},
	"weir volume attach":      {"On an appliance, follow the steps on the volume's page instead.", ""},
	"weir status":             {"On an appliance, open the page Overview instead.", ""},
}

// replaced lists the commands that are replaced whatever their flags are. Most of them need the
// daemon's own computer.
var replaced = map[string]Way{
	"chown":                 byRescue,
	"touch":                 byRescue,
	"weir backup":           {"On an appliance, use “Backup and support” on the page System instead.", "/system#archives"},
	"weir cert":             byRescue,
	"weir cluster join":     bySetup,
	"weir disk add":         {"On an appliance, use “Add standby disk” on the volume's page at its gateway instead.", ""},
	"weir doctor":           {"On an appliance, use “Download support bundle” on the page System instead. Its file doctor.json has the checks.", "/system#archives"},
	"weir gateway":          bySettings,
	"weir pair join":        {"An appliance joins a pair through its boot settings instead.", "/manual/reference/pair.md#set-up-a-pair-without-commands"},
	"weir protect vm":       byPackage,
	"weir provider":         bySettings,
	"weir provider recover": {"On an appliance, use “Recover from this node” on the page System of that node instead.", ""},
	"weir setup":            bySetup,
	"weir snapshot thin":    {"On a node's appliance, type f on the screen instead, or enlarge the data disk.", guide + "#add-space"},
	"weir up":               bySettings,
}

// elsewhere lists the commands of Weir that are meant for another computer anyway.
var elsewhere = []string{"weir context", "weir plan", "weir protect server", "weir train", "weir volume attach", "weir volume detach"}

// WayOf returns the alternative to a command, or the zero Way if the command needs none.
func WayOf(command string) Way {
	words := strings.Fields(command)
	if slices.Contains(words, "--shorten") {
		return byGrowth
	}

	for n := min(len(words), 3); n > 0; n-- {
		name := strings.Join(words[:n], " ")
		if way, found := replaced[name]; found {
			return way
		}
		if way, found := buttons[name]; found && !slices.ContainsFunc(words, isOtherFlag) {
			return way
		}
	}

	return Way{}
}

func isOtherFlag(word string) bool {
	return strings.HasPrefix(word, "--") && word != "--serve" && word != "--dry-run"
}

// IsRemote reports whether a command has no alternative, and has to reach the appliance from
// another computer.
func IsRemote(command string) bool {
	forOthers := slices.ContainsFunc(elsewhere, func(name string) bool { return strings.HasPrefix(command+" ", name+" ") })
	return strings.HasPrefix(command, "weir ") && !forOthers && WayOf(command) == Way{}
}
