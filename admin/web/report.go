package web

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const reportEvery = 5 * time.Second

func (s *Site) reportPage() *page {
	return &page{
		path:  "/report",
		file:  "report.html",
		nav:   "report",
		role:  RoleViewer,
		parts: reportParts,
		open: func(_ context.Context, v *visit) error {
			v.title = "Report"
			return nil
		},
	}
}

// reportView is the site report.
type reportView struct {
	api.SiteReport
	Rows   []reportRow
	AtNode bool
}

// reportRow is a machine with its state in words.
type reportRow struct {
	api.ReportMachine
	Word stateLabel
}

func reportParts(_ context.Context, v *visit) ([]part, error) {
	report, err := cachedCall(v, "report", reportEvery, v.site.opt.Source.SiteReport)
	if err != nil {
		return []part{{"report", "problem", api.ProblemOf(err)}}, nil
	}

	view := reportView{SiteReport: report, AtNode: v.atNode()}
	for _, m := range report.Machines {
		if v.status.TitleOf(m.Name) != m.Name { // a served group of volumes is no machine
			continue
		}
		view.Rows = append(view.Rows, reportRow{m, v.machineRow(api.MachineStatus{State: m.State}).Word})
	}

	return []part{{"report", "report", view}}, nil
}
