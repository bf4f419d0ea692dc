package exit

import (
	"encoding/json"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

func TestVerificationSucceedsOnlyIfEverythingWasCompared(t *testing.T) {
	notCompared := []api.VerifyMachine{{Machine: "web", Error: "libvirt does not answer"}}
	for want, result := range map[int]api.VerifyResult{
		OK:          {Equal: true, Machines: []api.VerifyMachine{{Machine: "web", Equal: true}}},
		Unavailable: {Equal: true, Machines: notCompared},
		Differs:     {Machines: notCompared},
	} {
		text, _ := json.Marshal(result)
		job := api.Job{Kind: calls.Verify.ID, State: api.JobDone, Result: text}
		if direct, asJob := Code(VerifyError(result)), Code(JobError(job)); direct != want || asJob != want {
			t.Errorf("%s: exit code %d, and %d as a job; want %d", text, direct, asJob, want)
		}
	}
}
