package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Jobs lists the jobs, newest first.
func (c *Client) Jobs(ctx context.Context) ([]api.Job, error) {
	return all[api.Job](ctx, c, calls.ListJobs, calls.Page{})
}

// Job returns one job with log and result.
func (c *Client) Job(ctx context.Context, id string) (api.Job, error) {
	return Do(ctx, c, calls.GetJob, calls.OfJob{Job: id})
}

// CancelJob asks a job to end.
func (c *Client) CancelJob(ctx context.Context, id string) (api.Job, error) {
	return Do(ctx, c, calls.CancelJob, calls.OfJob{Job: id})
}

// WaitJob calls report with each state of a job, until it has ended. report may be nil.
func (c *Client) WaitJob(ctx context.Context, id string, report func(api.Job)) (api.Job, error) {
	var j api.Job
	err := c.stream(ctx, calls.GetJob.Spec, calls.OfJob{Job: id}, func(kind string, data []byte) (bool, error) {
		if kind != "job" {
			return false, nil
		}
		j = api.Job{}
		if err := json.Unmarshal(data, &j); err != nil {
			return true, err
		}
		if report != nil {
			report(j)
		}
		return j.Over(), nil
	})
	if err == nil && !j.Over() {
		err = errEnded
	}
	return j, err
}

// Background starts a long call as a job: "verify", "scrub", "fill", "diff", "cutover", "import" or
// "verify-disk", with the call's subject and query parameters.
func (c *Client) Background(ctx context.Context, what, of string, query url.Values) (api.Job, error) {
	call := map[string]*calls.Spec{
		"verify":      calls.Verify.Spec,
		"scrub":       calls.Scrub.Spec,
		"fill":        calls.FillClone.Spec,
		"diff":        calls.DiffVolume.Spec,
		"cutover":     calls.Cutover.Spec,
		"verify-disk": calls.VerifyDisk.Spec,
		"import":      calls.ImportVolume.Spec,
	}[what]
	if call == nil {
		return api.Job{}, fmt.Errorf("%w: %q is not a job", api.ErrInvalid, what)
	}

	r := calls.Request{Path: map[string]string{}, Query: query, Header: http.Header{"Prefer": {"respond-async"}}}
	for _, name := range call.PathParams() {
		r.Path[name] = of
	}

	return answer[api.Job](c.send(ctx, call, r))
}
