package api

import (
	"fmt"
	"strings"
)

// DiskConflict is the State of a disk that somebody else has changed.
const DiskConflict = "conflict"

// WayOut says what an operator can do about a disk in conflict; "" in another state.
func (d Disk) WayOut() string {
	switch {
	case d.State != DiskConflict:
		return ""
	case d.Point == Point{}:
		return fmt.Sprintf("it had something before anything was written to it: leave it with weir disk detach %s; "+
			"or write over it, saving what it has, with that and %s", d.ID, d.AddAgain())
	}
	return fmt.Sprintf("weir disk conflict resolve %s --keep ours writes its point there again and saves what it replaces; "+
		"--keep theirs leaves the disk as it is, and it follows no more", d.ID)
}

// AddAgain is the command that lets a detached disk follow again and saves what it replaces.
func (d Disk) AddAgain() string {
	args := []string{"weir disk add", d.Volume, d.Kind, d.Place}
	if d.Node != "" {
		args = append(args, "--node", d.Node)
	}
	return strings.Join(append(args, "--policy overwrite"), " ")
}
