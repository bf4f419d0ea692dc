package api

import (
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Selection limits an operation to the named machines and to all machines of the named hosts. The
// zero value selects every machine. The lists are strings, so that requests stay comparable.
type Selection struct {
	Machines string `json:"machines,omitempty" query:"machines" joined:"true" doc:"only these machines, separated by commas; each by its name, GATEWAY/GROUP or group UUID"`
	Hosts    string `json:"hosts,omitempty" query:"hosts" joined:"true" doc:"only the machines whose home is one of these gateways, separated by commas; they are added to machines"`
}

// All reports whether nothing is left out.
func (s Selection) All() bool { return s == Selection{} }

// MachineNames returns the items of Machines.
func (s Selection) MachineNames() []string { return splitNames(s.Machines) }

// HostNames returns the items of Hosts.
func (s Selection) HostNames() []string { return splitNames(s.Hosts) }

func splitNames(list string) []string {
	if list == "" {
		return nil
	}
	return strings.Split(list, ",")
}

// Flags returns the selection as the flags of a command, each after a space.
func (s Selection) Flags() (flags string) {
	for _, name := range s.HostNames() {
		flags += " --host " + shell.Word(name)
	}
	for _, name := range s.MachineNames() {
		flags += " --machine " + shell.Word(name)
	}
	return flags
}
