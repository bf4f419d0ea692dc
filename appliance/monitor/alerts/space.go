package alerts

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
)

// observeSpace observes how full a file system is. One that is close to its reserve counts as full,
// because a small file system reaches the reserve before the rule's limit.
func observeSpace(s api.Space, storeAction string) Observation {
	o := newObservation(api.RuleCapacity, s.Path, s.Used(), "the file system of "+forecast.Name(s)+" has "+forecast.Text(s), "free space on it, or enlarge it")
	if s.FreeBytes < s.ReserveBytes+s.ReserveBytes/4 {
		o.Value = 1
	}

	switch {
	case slices.Contains(s.Uses, api.SpaceData):
		o.Action = cmp.Or(storeAction, o.Action)
	case slices.Contains(s.Uses, api.SpaceStandby):
		o.Action += "; standby files are sparse, and grow with the data of their volumes"
	case slices.Contains(s.Uses, api.SpaceClones):
		o.Action = api.Step(o.Action+"; to find clones that you no longer need", "weir clone list")
	case slices.Contains(s.Uses, api.SpaceScratch):
		o.Action += "; running VMs get no recovery points without scratch space"
	}

	return o
}
