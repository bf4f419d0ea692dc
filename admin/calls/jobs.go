package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Background jobs.
var (
	ListJobs = declare[Page, api.JobList]("listJobs", "GET /jobs", Spec{
		Summary: "The jobs, newest first; as server-sent events (jobs), again after each change",
		Follows: true,
	})

	GetJob = declare[OfJob, api.Job]("getJob", "GET /jobs/{job}", Spec{
		Summary: "One job with log and, for operators, result; as server-sent events (job) again at each change, until it has ended",
		Follows: true,
	})

	CancelJob = declare[OfJob, api.Job]("cancelJob", "DELETE /jobs/{job}", Spec{
		Summary: "Cancel a job; its state shows when it has ended",
		Status:  http.StatusAccepted,
		State:   noState,
	})
)

// OfJob names a job.
type OfJob struct {
	Job string `path:"job"`
}
