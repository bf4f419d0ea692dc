package jobs

import (
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	logLines    = 200
	logTextsMax = 1 << 10 // bytes of one line
)

// appendLog appends a line to the job's log. If the log is too long, lines in the middle are
// dropped, so that the beginning and the end remain.
func (j *job) appendLog(at time.Time, text string) {
	if len(text) > logTextsMax {
		text = text[:logTextsMax]
	}
	if len(j.Log) >= logLines {
		j.Log = slices.Delete(j.Log, logLines/4, logLines/4+1)
	}
	j.Log = append(j.Log, api.JobLine{Time: at, Text: text})
}

// copy returns a copy that the caller may keep.
func (j *job) copy() api.Job {
	c := j.Job
	c.Log = slices.Clone(j.Log)
	if j.Progress != nil {
		p := *j.Progress
		c.Progress = &p
	}
	return c
}
