package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) jobsPage() *page {
	return &page{
		path: "/jobs",
		file: "jobs.html",
		nav:  "jobs",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Jobs"
			return nil
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			return []part{{"jobs", "joblist", jobsView{v.site.opt.Source.Jobs(), v.viewer.MayOperate()}}}, nil
		},
	}
}

// jobsView is the list of jobs.
type jobsView struct {
	Jobs     []api.Job
	Operator bool
}
