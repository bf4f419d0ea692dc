package noshell

import (
	"slices"
	"strings"
)

// Way describes how the work of a command is done on an appliance.
type Way struct {
	Text string // a name in curly quotes is a label in the console
	Link string // the page in this daemon's console; empty if it may be in that of another
}

// CommandsPath is the part of the console that explains how to run commands from another computer.
const CommandsPath = "/system#commands"

const guide = "/manual/guide/maintain-appliance.md"

var (
	bySetup    = Way{"The set-up form of a new appliance, with a join token", "/manual/appliance.md#the-image"}
	bySettings = Way{"“Settings” on the page System", "/system#settings"}
	byRescue   = Way{"An appliance has no shell, so attach its data disk to another VM for this step", guide + "#repair-files-on-the-data-disk"}
	byPackage  = Way{"Install the Debian package on the host of the VM, because an appliance cannot reach it", "/manual/guide/protect-vm.md"}
	byGrowth   = Way{"An appliance does not shorten a lock or the minimum retention; enlarge its data disk instead", "/system#capacity"}
)

// buttons lists the commands that a control of the console replaces, if they are given without flags other than those of the failover page.
var buttons = map[string]Way{
	"weir alert list":         {"“Alerts” on the page Settings", ""},
	"weir cluster remove":     {"“Remove a node” on the page Cluster of a node", ""},
	"weir cluster replace":    {"“Replace a lost node” on the page Cluster of a node", ""},
	"weir cluster status":     {"The page Cluster", "/cluster"},
	"weir cluster token":      {"“Add a node or gateway” on the page Cluster of a node", ""},
	"weir disk detach":        {"“Detach disk” on the volume's page at its gateway", ""},
	"weir disk list":          {"“Standby disks” on the page Cluster", "/cluster#h-disks"},
	"weir events":             {"The page Events", ""},
	"weir failback":           {"“Fail back” on the page Fail over of the standby site", ""},
	"weir failover":           {"“Fail over” in the console of a node", ""},
	"weir group quota":        {"“Set the quota” in the settings of the group", "/groups"},
	"weir group show":         {"The group's page under Storage", ""},
	"weir job cancel":         {"The page Jobs", "/jobs"},
	"weir job list":           {"The page Jobs", "/jobs"},
	"weir machine list":       {"The page Machines", "/machines"},
	"weir migrate abort":      {"“Cancel migration” on the page Migration of the gateway", ""},
	"weir migrate close":      {"“Close migration” on the page Migration of the gateway", ""},
	"weir migrate start":      {"“Start migration” on the page Migration of the gateway", ""},
	"weir scrub":              {"“Scrub the store” on the page Cluster", ""},
	"weir snapshot retention": {"“Retention” in the settings of the group", "/groups"},
	"weir volume access":      {"“Edit access rules” on the volume's page at its gateway", ""},
	"weir volume attach":      {"The steps on the volume's page", ""},
	"weir status":             {"The page Overview", ""},
}

// replaced lists the commands that are replaced whatever their flags are. Most of them need the daemon's own computer.
var replaced = map[string]Way{
	"chown":                 byRescue,
	"touch":                 byRescue,
	"weir backup":           {"“Backup and support” on the page System", "/system#archives"},
	"weir cert":             byRescue,
	"weir cluster join":     bySetup,
	"weir disk add":         {"“Add standby disk” on the volume's page at its gateway", ""},
	"weir doctor":           {"“Download support bundle” on the page System; the file doctor.json has the checks", "/system#archives"},
	"weir gateway":          bySettings,
	"weir pair join":        {"An appliance joins a pair through its seed", "/manual/reference/pair.md#set-up-a-pair-without-commands"},
	"weir protect vm":       byPackage,
	"weir provider":         bySettings,
	"weir provider recover": {"“Recover from this node” on the page System of that node", ""},
	"weir setup":            bySetup,
	"weir snapshot thin":    {"Type f on the screen of a node's appliance, or enlarge its data disk", guide + "#add-space"},
	"weir up":               bySettings,
}

// elsewhere lists the commands of Weir that are meant for another computer anyway.
var elsewhere = []string{"weir context", "weir plan", "weir protect server", "weir train", "weir volume attach", "weir volume detach"}

// WayOf returns the replacement of a command, or the zero Way if the command stays.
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

// IsRemote reports whether a command stays, and has to reach the appliance from another computer.
func IsRemote(command string) bool {
	forOthers := slices.ContainsFunc(elsewhere, func(name string) bool { return strings.HasPrefix(command+" ", name+" ") })
	return strings.HasPrefix(command, "weir ") && !forOthers && WayOf(command) == Way{}
}
