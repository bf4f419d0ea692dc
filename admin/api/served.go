package api

import (
	"cmp"

	"github.com/weirstor/weir/target/shell"
)

// Served describes how a gateway of the standby site serves a group of attached volumes. After a
// dry run, it has no volumes.
type Served struct {
	Gateway  string         `json:"gateway"`
	Group    string         `json:"group,omitempty" doc:"the name of the group at that gateway"`
	Home     string         `json:"home" doc:"GATEWAY/GROUP at its home, as a failback names it"`
	Copied   bool           `json:"copied,omitempty" doc:"the gateway cannot use the standby disks, and has its own copy of the volumes"`
	Volumes  []ServedVolume `json:"volumes,omitempty"`
	Steps    []HostSteps    `json:"steps,omitempty" doc:"absent in the report of a run"`
	Warnings []string       `json:"warnings,omitempty"`
}

// HostSteps says how one kind of host detaches a volume from one gateway, and attaches it at
// another.
type HostSteps struct {
	Volume string   `json:"volume"`
	On     string   `json:"on" doc:"the kind of host"`
	Lines  []string `json:"lines,omitempty"`
	Detach []string `json:"detach,omitempty" doc:"commands that detach the volume from the gateway that it leaves; a host runs them before the lines"`
	Mount  []string `json:"mount,omitempty" doc:"commands that mount the volume's file system after the lines"`
}

// ServedVolume has all that a host needs to attach a served volume.
type ServedVolume struct {
	Name      string `json:"name"`
	ID        string `json:"id"`
	BlockSize int    `json:"block_size"`
	Attach    Attach `json:"attach"`
	Access    Access `json:"access" doc:"with only the first entries of each list"`
}

// Volume returns the fields that v shares with a Volume.
func (v ServedVolume) Volume() Volume {
	return Volume{Name: v.Name, ID: v.ID, BlockSize: v.BlockSize, Attach: v.Attach}
}

// DetachFirstAdvice precedes the instructions for attaching served volumes.
const DetachFirstAdvice = "A host that has attached a volume from the old gateway must first remove that attachment with the commands below. " +
	"Its cache is outdated, and it would log in there again, also after a reboot. The target names, WWNs, access rules and secrets are the same as at home."

// FailbackCommand returns the command that brings the group home.
func (s Served) FailbackCommand() string { return "weir failback " + shell.Word(s.Home) }

// ServeCommand returns the command that fails over a group of attached volumes, or all such groups
// of a gateway, and serves them.
func ServeCommand(name string) string { return "weir failover " + shell.Word(name) + " --serve" }

// Attached reports whether hosts attach the group's volumes, as opposed to a protector copying a
// machine into them.
func (g Group) Attached() bool { return g.RoundSeconds == 0 && g.Protection == nil }

// Title returns the name under which a group is shown. That is its name at home, also while the
// standby site serves it. Daemons other than the home gateway put that gateway in front, as in
// GATEWAY/GROUP.
func (g Group) Title() string { return cmp.Or(g.ServedFor, g.Home(), g.FullName()) }

// Home returns GatewayContact.Home, which only a provider knows.
func (g Group) Home() string {
	if g.Gateway == nil {
		return ""
	}
	return g.Gateway.Home
}
