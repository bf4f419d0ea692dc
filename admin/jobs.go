package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/jobs"
	"github.com/weirstor/weir/admin/noshell"
)

// jobService serves the list of jobs: those of the manager, and the first syncs in the status. The
// Server owns it.
type jobService struct {
	manager     *jobs.Manager
	status      *statusCache
	onAppliance bool
}

func (b jobService) routes() []*route {
	return []*route{
		streamRoute(calls.ListJobs, b.page, b.followAll),
		streamRoute(calls.GetJob, b.get, b.followOne),
		jsonRoute(calls.CancelJob, b.cancel),
	}
}

func (b jobService) page(_ context.Context, in calls.Page) (api.JobList, error) {
	items, next, err := paginate(in, b.list(), func(j api.Job) string { return j.ID }, jobAfter)
	return api.JobList{Items: items, Next: next}, err
}

func (b jobService) followAll(w http.ResponseWriter, r *http.Request, _ calls.Page) error {
	return b.follow(w, r, func(out *stream) (bool, error) { return false, out.send("jobs", 0, api.JobList{Items: b.list()}) })
}

func (b jobService) get(ctx context.Context, in calls.OfJob) (api.Job, error) {
	j, err := b.job(in.Job)
	return b.jobFor(ctx, j), err
}

func (b jobService) followOne(w http.ResponseWriter, r *http.Request, in calls.OfJob) error {
	if _, err := b.job(in.Job); err != nil {
		return err
	}
	return b.follow(w, r, func(out *stream) (bool, error) {
		j, err := b.get(r.Context(), in)
		if err != nil {
			return true, out.send("problem", 0, api.ProblemOf(err))
		}
		return j.Over(), out.send("job", 0, j)
	})
}

func (b jobService) cancel(_ context.Context, in calls.OfJob) (api.Job, error) {
	if !strings.HasPrefix(in.Job, firstSyncPrefix) {
		return b.manager.Cancel(in.Job)
	}
	if _, err := b.job(in.Job); err != nil {
		return api.Job{}, err
	}
	return api.Job{}, fmt.Errorf("%w: a first sync ends with its volume or its group's replication", api.ErrConflict)
}

// jobFor returns the view of a job that the caller may see. Results can hold data that only
// operators may read, such as the names of changed files. On an appliance, a browser gets advice
// that needs no shell.
func (b jobService) jobFor(ctx context.Context, j api.Job) api.Job {
	who := auth.From(ctx)
	if !who.Role.May(auth.Operator) {
		j.Result = nil
	}
	if j.Problem != nil && b.onAppliance && who.Via == auth.ViaSession {
		j.Problem = noshell.Problem(j.Problem)
	}
	return j
}

// jobsPause is the least time between two events of a stream of jobs.
const jobsPause = 200 * time.Millisecond

// follow calls send immediately and, rate-limited, after each change, until send is done or the
// client disconnects.
func (b jobService) follow(w http.ResponseWriter, r *http.Request, send func(*stream) (done bool, err error)) error {
	changed, stop := b.manager.Watch()
	defer stop()

	out := openStream(w)
	tick := time.NewTicker(statusDefault) // first syncs send no notifications
	defer tick.Stop()

	pause := time.NewTicker(jobsPause)
	defer pause.Stop()

	for {
		if done, err := send(out); done || err != nil {
			return nil
		}

		select {
		case <-r.Context().Done():
			return nil
		case <-pause.C:
		}

		select {
		case <-r.Context().Done():
			return nil
		case <-changed:
		case <-tick.C:
		}
	}
}

// jobAfter reports whether a job comes after the cursor. First syncs come first, then the numbered
// jobs in descending order.
func jobAfter(cursor string, j api.Job) (bool, error) {
	sync, syncCursor := strings.HasPrefix(j.ID, firstSyncPrefix), strings.HasPrefix(cursor, firstSyncPrefix)
	switch {
	case syncCursor && sync:
		return j.ID > cursor, nil
	case syncCursor || sync:
		return syncCursor, nil
	}

	n, err := strconv.ParseUint(j.ID, 10, 64)
	if err != nil {
		return false, err
	}

	at, err := strconv.ParseUint(cursor, 10, 64)
	return n < at, err
}

// firstSyncPrefix is the prefix of the job ID for the first sync of an adopted image, which starts
// without a request.
const firstSyncPrefix = "first-sync-"

// list returns all jobs, with the first syncs at the front.
func (b jobService) list() []api.Job {
	var out []api.Job
	for _, v := range b.status.get().Volumes {
		if v.FirstSync != nil {
			out = append(out, firstSyncJob(v))
		}
	}
	slices.SortFunc(out, func(a, b api.Job) int { return strings.Compare(a.ID, b.ID) })
	return append(out, b.manager.List()...)
}

func firstSyncJob(v api.Volume) api.Job {
	return api.Job{
		ID:    firstSyncPrefix + v.Name,
		Kind:  "firstSync",
		Title: "first sync of volume " + v.Name,
		By:    "weir",
		State: api.JobRunning,
		Fixed: true,
		Progress: &api.Progress{
			What:  "sending",
			Done:  v.FirstSync.TotalBytes - v.FirstSync.LeftBytes,
			Total: v.FirstSync.TotalBytes,
			Unit:  "bytes",
		},
	}
}

func (b jobService) job(id string) (api.Job, error) {
	name, first := strings.CutPrefix(id, firstSyncPrefix)
	if !first {
		return b.manager.Get(id)
	}
	for _, v := range b.status.get().Volumes {
		if v.Name == name && v.FirstSync != nil {
			return firstSyncJob(v), nil
		}
	}
	return api.Job{}, fmt.Errorf("%w: job %q: the volume does not exist, or its first sync is complete", api.ErrNotFound, id)
}
