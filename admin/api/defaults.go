package api

import (
	"fmt"
	"path"
)

// Defaults are the settings of all present and future machines that have none of their own.
type Defaults struct {
	Retention        Retention `json:"retention" doc:"it also applies to groups of attached volumes"`
	StandbyDirectory string    `json:"standby_directory,omitempty" doc:"absent: a machine gets standby disks only on request"`
	StandbyNode      string    `json:"standby_node,omitempty"`

	OwnRetention []string `json:"own_retention,omitempty" doc:"the machines and groups that have a rule of their own"`
	Drops        uint64   `json:"drops,omitempty" doc:"after a change or its dry run: how many recovery points the new rule deletes"`

	JournalRemoved JournalPart `json:"journal_removed,omitzero" doc:"after a change or its dry run: what the new rule removes from the journals of all groups together"`
}

// DefaultsSet is the request to change the defaults. An absent field stays as it is.
type DefaultsSet struct {
	Retention        *Retention `json:"retention,omitempty"`
	StandbyDirectory *string    `json:"standby_directory,omitempty" doc:"an absolute path at the node; empty: none. Existing standby disks stay where they are"`
	StandbyNode      string     `json:"standby_node,omitempty" doc:"the node that has the directory; absent: unchanged, at first the node that answers"`
	DryRun           bool       `json:"dry_run,omitempty"`
}

// StandbyFile returns the path of a volume's standby disk in a directory. It includes a part of the
// volume's ID, because earlier volumes and other gateways may use the name.
func StandbyFile(directory, name, id string) string {
	return path.Join(directory, fmt.Sprintf("%s-%.8s.img", name, id))
}
