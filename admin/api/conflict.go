package api

import (
	"fmt"

	"github.com/weirstor/weir/admin/shell"
)

// DiskConflict is the State of a standby disk that another writer has changed.
const DiskConflict = "conflict"

// WayOut tells the operator how to resolve the disk's conflict. It returns "" if there is no conflict.
func (d Disk) WayOut() string {
	switch {
	case d.State != DiskConflict:
		return ""
	case d.Point == Point{}:
		return fmt.Sprintf("it had something before anything was written to it: leave it with weir disk detach %s; "+
			"or write over it, saving what it has, with that and %s", shell.Word(d.ID), d.AddAgain())
	}
	return fmt.Sprintf("weir disk conflict resolve %s --keep ours writes its point there again and saves what it replaces; "+
		"--keep theirs leaves the disk as it is, and it follows no more", shell.Word(d.ID))
}

// AddAgain returns the command that adds a detached disk again and saves the content that it overwrites.
func (d Disk) AddAgain() string {
	args := []string{"weir", "disk", "add", d.Volume, d.Kind, d.Place}
	if d.Node != "" {
		args = append(args, "--node", d.Node)
	}
	return shell.Join(append(args, "--policy", "overwrite")...)
}
