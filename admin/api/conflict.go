package api

import (
	"fmt"

	"github.com/weirstor/weir/target/shell"
)

// DiskConflict is the State of a standby disk that another writer has changed.
const DiskConflict = "conflict"

// WayOut tells the operator how to resolve the disk's conflict. It returns "" if there is no
// conflict.
func (d Disk) WayOut() string {
	switch {
	case d.State != DiskConflict:
		return ""
	case d.Point == Point{}:
		return Steps(Step("the disk was not empty when it was added; to leave it as it is", "weir disk detach "+shell.Word(d.ID)),
			Step("to overwrite it and save its old content, detach it and then run", d.AddAgain()))
	}
	resolve := "weir disk conflict resolve " + shell.Word(d.ID)
	return Steps(Step("if a host or VM uses the disk, it has the newer data; to leave it as it is, and detach it", resolve+" --keep theirs"),
		Step("otherwise, to write the recovery point to the disk again, and save what that replaces", resolve+" --keep ours"))
}

// AddAgain returns the command that adds a detached disk again and saves the content that it
// overwrites.
func (d Disk) AddAgain() string {
	args := []string{"weir", "disk", "add", d.Volume, d.Kind, d.Place}
	if d.Node != "" {
		args = append(args, "--node", d.Node)
	}
	return shell.Join(append(args, "--policy", "overwrite")...)
}

// Health returns degraded health if the disk has failed, is in conflict, or has lost blocks.
func (d Disk) Health() Health {
	name := "standby disk " + d.Place + " of volume " + d.Volume
	switch d.State {
	case DiskConflict:
		return Health{
			State:  HealthDegraded,
			Rule:   RuleConflict,
			Reason: name + " was changed by another program, and is no longer updated",
			Action: d.WayOut(),
		}
	case "failed":
		return Health{
			State:  HealthDegraded,
			Rule:   RuleDiskFailed,
			Reason: name + " cannot be written: " + d.Error,
			Action: Step("check its path and node "+d.Node+"; Weir retries automatically. To stop using the disk", "weir disk detach "+shell.Word(d.ID)),
		}
	}

	if len(d.Lost) > 0 {
		return Health{State: HealthDegraded, Reason: name + " " + d.LostText(), Action: LostAction}
	}
	return Health{State: HealthOK}
}

// LostAction is the advice for a standby disk that has lost blocks.
var LostAction = Step("overwrite or discard on the volume's host the ranges that cannot be repaired; to repair the others and list these, run on the gateway", "weir scrub")

// LostText describes the disk's lost ranges, as a predicate. It returns "" if there are none.
func (d Disk) LostText() string {
	if len(d.Lost) == 0 {
		return ""
	}
	var ranges []string
	for _, r := range d.Lost {
		ranges = append(ranges, fmt.Sprintf("%d bytes at %d", r.Len, r.Off))
	}
	return "has wrong data in place of lost blocks: " + ShortList(ranges, 4)
}
