package judge

import "github.com/weirstor/weir/admin/api"

// checkRetired reports whether an operator has retired the machine, which then has no problems.
func (j *judgement) checkRetired() bool {
	if j.out.FreeAt.IsZero() {
		return false
	}
	text := "it was retired, and its recovery points are kept until " + api.TimeText(j.out.FreeAt)
	if j.Now.After(j.out.FreeAt) {
		text = "it was retired, and its recovery points are deleted as soon as none of them is locked or used by a clone"
	}
	j.out.Recovery.Loss, j.out.Recovery.StandbyRequired = api.Loss{}, false
	j.add(finding{effect: retired, text: text})
	return true
}
