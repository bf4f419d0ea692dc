package cli

import (
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"
)

// Properties are what a command declares about itself beyond the fields of cobra.Command.
type Properties struct {
	// Target is required for every command that has the connection flags.
	Target Target

	// Destructive means that the command deletes or replaces data, or the rules that protect it. Its
	// user may mean an outdated copy, so it is never printed for another gateway.
	Destructive bool

	// DeletesGroupData means that the command deletes a group or its recovery points. It takes the
	// name of a volume only if the group has no other volume.
	DeletesGroupData bool

	// AfterInterrupt says what becomes of the operation when the command is interrupted. SUBJECT
	// stands for the object that the command line names.
	AfterInterrupt string

	// AfterPlanInterrupt, if set, replaces AfterInterrupt when the command line has --plan.
	AfterPlanInterrupt string
}

// propertiesKey is the annotation that holds a command's Properties.
const propertiesKey = "weir-properties"

// Annotations returns p as a value for the field Annotations of a command.
func (p Properties) Annotations() map[string]string {
	text, _ := json.Marshal(p) // strings, numbers and booleans cannot fail
	return map[string]string{propertiesKey: string(text)}
}

func propertiesOf(c *cobra.Command) (p Properties) {
	_ = json.Unmarshal([]byte(c.Annotations[propertiesKey]), &p) // a command need not declare any
	return p
}

// Target says which daemon answers a command on a computer that runs a node and gateways. The
// exceptions for some flags are in invocation.choose.
type Target int

const (
	undecided Target = iota

	// NoDaemon is for a command that inherits the connection flags, but connects to no daemon.
	NoDaemon

	// TheNode is for a command that only a node answers.
	TheNode

	// TheNodeUnlessChosen is for the files and settings that each daemon has for itself.
	TheNodeUnlessChosen

	// NodeFirst is the node if it has the command's subject, and otherwise the gateway that does.
	// The command is refused if two sites have the subject.
	NodeFirst

	// TheGateway is the gateway that has the subject. The command is refused if two have it.
	TheGateway

	// TheServer is the node if it serves a clone of the volume, and otherwise TheGateway.
	TheServer

	// SourceFirst is the gateway of the host's own VMs, unless another one has the subject.
	// The command is refused if both have it.
	SourceFirst

	// TheSource is the gateway of the host's own VMs.
	TheSource

	// EachCluster lists what a node knows about its whole cluster. It asks the node, and the
	// gateways of other clusters. With a subject it is NodeFirst.
	EachCluster

	// EachDaemon lists what each daemon has for itself.
	EachDaemon

	// EachDaemonInText is EachDaemon, but only the node with --json. It is for records whose
	// meaning would change if a script got them mixed, such as the users of a console.
	EachDaemonInText

	// EachGateway lists what only gateways have. With a subject it is TheGateway.
	EachGateway

	// ByItself is for a command that calls Remote.Others or Remote.DoAtEach.
	ByItself
)

// pathOf returns the words of a command after weir.
func pathOf(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "weir ") }

// LacksTarget reports whether c calls a daemon, but has declared no Target. Call it after FinishTree.
func LacksTarget(c *cobra.Command) bool {
	return c.Annotations[callsDaemon] != "" && propertiesOf(c).Target == undecided
}
