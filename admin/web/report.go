package web

import (
	"context"
	"net/url"
	"slices"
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

	HasVolumes  bool // some rows are groups of attached volumes
	OnlyVolumes bool
}

// reportRow is a machine, or a group of attached volumes, with its state in words.
type reportRow struct {
	api.ReportMachine
	Word stateLabel
	Link string // to its page
}

func reportParts(_ context.Context, v *visit) ([]part, error) {
	report, err := cachedCall(v, "report", reportEvery, v.site.opt.Source.SiteReport)
	if err != nil {
		return []part{{"report", "problem", api.ProblemOf(err)}}, nil
	}

	view := reportView{SiteReport: report, AtNode: v.atNode(), OnlyVolumes: v.scope().StartsWithVolumes()}
	list, _ := v.site.opt.Source.MachineList() // the report has just been made from it
	for _, m := range report.Machines {
		row := reportRow{ReportMachine: m, Link: "/machines/" + url.PathEscape(m.Name)}
		row.Word = v.machineRow(api.MachineStatus{State: m.State}).Word
		if m.StateText() != string(m.State) {
			row.Word.Text = "On one computer"
		}

		row.Name = v.status.TitleOf(m.Name)
		isMachine := slices.ContainsFunc(list.Items, func(x api.MachineStatus) bool { return x.Name == m.Name && x.Kind != "" })
		if i := slices.IndexFunc(v.status.Groups, func(g api.Group) bool { return g.Title() == row.Name }); i >= 0 && !isMachine {
			row.Link = "/groups/" + v.status.Groups[i].ID
			view.HasVolumes = true
		}
		view.Rows = append(view.Rows, row)
	}

	return []part{{"report", "report", view}}, nil
}
