package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// target says which daemon answers a command on a computer that runs a node and gateways.
type target int

const (
	undecided target = iota

	// noDaemon is for a command that inherits the connection flags, but connects to no daemon.
	noDaemon

	// theNode is for a command that only a node answers.
	theNode

	// theNodeUnlessChosen is for the files and settings that each daemon has for itself.
	theNodeUnlessChosen

	// nodeFirst is the node if it has the command's subject, and otherwise the gateway that does.
	nodeFirst

	// theGateway is the gateway that has the subject. The command is refused if two have it.
	theGateway

	// theServer is the node if it serves a clone of the volume, and otherwise theGateway.
	theServer

	// sourceFirst is the gateway of the host's own VMs, unless only another one has the subject.
	sourceFirst

	// theSource is the gateway of the host's own VMs.
	theSource

	// eachCluster lists what a node knows about its whole cluster. It asks the node, and the
	// gateways of other clusters. With a subject it is nodeFirst.
	eachCluster

	// eachDaemon lists what each daemon has for itself.
	eachDaemon

	// eachDaemonInText is eachDaemon, but only the node with --json. It is for records whose
	// meaning would change if a script got them mixed, such as the users of a console.
	eachDaemonInText

	// eachGateway lists what only gateways have. With a subject it is theGateway.
	eachGateway

	// byItself is for a command that calls Remote.Others or Remote.DoAtEach.
	byItself
)

// targets has every command with the connection flags. The exceptions for some of their flags are
// in invocation.choose.
var targets = map[target][]string{
	noDaemon: {"volume detach"},
	theNode: {
		"cluster autopilot", "cluster bucket", "cluster certificates", "cluster defaults", "cluster placement",
		"cluster remove", "cluster replace", "cluster retention", "cluster revoke", "cluster site", "cluster status",
		"cluster token", "cluster token list", "cluster token revoke", "cluster transfer",
		"drill", "failover", "group grant", "group purge", "machine retire",
		"recovery check", "recovery delete", "recovery list", "recovery new", "recovery report", "recovery set",
		"recovery show", "recovery stop", "scrub", "snapshot thin",
	},
	theNodeUnlessChosen: {
		"alert add", "alert rules", "alert silence", "alert test", "backup fetch", "seed add", "support-bundle",
		"token create", "user add",
	},
	nodeFirst: {
		"alert remove", "alert unsilence", "clone delete", "clone fill",
		"disk add", "disk conflict resolve", "disk detach", "disk repair", "disk verify",
		"dump epoch", "explain", "group lock", "group machine", "group quota",
		"job cancel", "job show", "job start", "job wait", "machine show", "pin release", "seed delete", "session drop",
		"snapshot delete", "snapshot export", "snapshot find", "snapshot get", "snapshot ls", "snapshot name",
		"snapshot retention", "snapshot serve",
		"token revoke", "user delete", "user passwd", "user role", "volume show",
	},
	theGateway: {
		"group delete", "group lag", "group limit", "group mode", "group objective", "group overwrite", "group restore",
		"group standby", "group takeover", "group throttle", "group weight",
		"migrate abort", "migrate close", "migrate cutover", "migrate domain", "migrate start",
		"migrate status", "session forget",
		"snapshot create", "snapshot diff", "snapshot schedule delete", "snapshot schedule set", "trace record", "verify",
		"volume delete", "volume move", "volume resize", "volume sensitivity", "volume writes", "wait",
	},
	theServer: {"volume access clear", "volume access set", "volume access show", "volume attach"},
	sourceFirst: {
		"protect pause", "protect resume", "protect show", "protect standby", "protect stop", "restore",
		"volume create", "volume import",
	},
	theSource: {
		"group create", "pair force", "pair init", "pair remove", "pair status", "pair switch", "pair verify",
		"protect enroll", "protect vm",
	},
	eachCluster: {
		"disk conflict show", "disk list", "failback", "group list", "group show", "machine list", "pin list", "report",
		"snapshot list", "volume list",
	},
	eachDaemon:       {"alert list", "clone list", "job list", "seed list", "session list"},
	eachDaemonInText: {"audit", "token list", "user list"},
	eachGateway:      {"protect list", "snapshot schedule list"},
	byItself:         {"events", "status"},
}

// pathOf returns the words of a command after weir.
func pathOf(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "weir ") }

func targetOf(c *cobra.Command) target {
	for t, paths := range targets {
		if slices.Contains(paths, pathOf(c)) {
			return t
		}
	}
	return undecided
}

// TargetMistakes returns the commands at or below root that call a daemon and have no target, and
// the targets that have no command or are repeated. A test requires that there are none.
func TargetMistakes(root *cobra.Command) (mistakes []string) {
	count := map[string]int{}
	for _, paths := range targets {
		for _, path := range paths {
			count[path]++
		}
	}

	for _, c := range allCommands(root) {
		if c.Annotations[callsDaemon] == "" {
			continue
		}
		if count[pathOf(c)] != 1 {
			mistakes = append(mistakes, pathOf(c))
		}
		delete(count, pathOf(c))
	}

	for path := range count {
		mistakes = append(mistakes, path)
	}
	return mistakes
}
