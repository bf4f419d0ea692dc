package judge

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// checkRetired reports whether an operator has retired the machine, which then has no problems.
func (j *judgement) checkRetired() bool {
	if j.out.FreeAt.IsZero() {
		return false
	}

	text := "it was retired, and its recovery points are kept until " + api.TimeText(j.out.FreeAt)
	if j.Now.After(j.out.FreeAt) {
		text = "it was retired, and its recovery points are deleted as soon as none of them is locked or used by a clone"
	}

	if i := slices.IndexFunc(j.Disks, func(d *rpc.DiskStatus) bool { return d.GetState() == "failed" }); i >= 0 {
		text = "it was retired, but its space is not freed until node " + j.Disks[i].GetDisk().GetNode() + " has removed its standby disk: " +
			j.Disks[i].GetError() + "; if that node is down, start it or remove it from the cluster"
	}

	j.out.Recovery.Loss, j.out.Recovery.StandbyRequired = api.Loss{}, false
	j.add(finding{effect: retired, text: text})
	return true
}
