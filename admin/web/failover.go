package web

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) failoverPage() *page {
	return &page{
		path:  "/failover",
		file:  "failover.html",
		nav:   "failover",
		role:  RoleViewer,
		open:  openFailover,
		parts: failoverDiskParts,

		variant: failoverVariant,
	}
}

// failoverForm shows either the selection or its review, never both, so that the button cannot act
// on ticks that were not reviewed.
type failoverForm struct {
	runForm
	Start, LeaveOff []string // the group IDs whose power state is overridden
	Review          *failoverReview
	Problem         *api.Problem // why there is no review
	Change          string       // the address of the selection

	OffersPlan   bool // the page begins with the failover of a plan
	HasVolumes   bool // there are attached volumes that no plan boots
	HasUnplanned bool // some of those are in no plan, or have already left their home
}

// failoverReview is a review, sorted by what happens to the machines.
type failoverReview struct {
	api.PlanReview
	Rows                  []api.ReviewMachine
	IDs                   []string // the groups that the confirmation fails over
	Started, Off, Blocked []string
	Served                []string // volumes
	Kept, Skipped         []string
	Unplanned             []string // wanted machines that are not in this plan
}

func openFailover(ctx context.Context, v *visit) error {
	v.title = "Fail over"
	if v.streams() { // only the disks are live
		return nil
	}

	wanted, reviews := v.wantedFailover()
	form := failoverForm{Start: v.queryList("start"), LeaveOff: v.queryList("leave_off")}
	list, _ := v.site.opt.Source.MachineList() // runForm reports the error

	var err error
	form.runForm, err = v.runForm(ctx, wanted)
	form.survey(v, list, reviews)
	if form.Plan != nil && reviews && v.viewer.MayAdminister() {
		form.Review, err = v.reviewFailover(ctx, form, wanted, list)
	}
	if err != nil {
		form.Problem = api.ProblemOf(v.explainOutage(err))
	}

	query := v.http.URL.Query()
	query.Set("choose", "1")
	form.Change = "/failover?" + query.Encode()
	v.model = form
	return nil
}

// failoverVariant names what the page offers. A selection in the address is kept as it was reviewed.
func failoverVariant(v *visit) string {
	if !v.requested().All() {
		return ""
	}

	list, _ := v.site.opt.Source.MachineList() // the page reports the error
	_, reviews := v.wantedFailover()
	form := failoverForm{runForm: runForm{HasMachines: v.hasMachines()}}
	form.survey(v, list, reviews)
	return fmt.Sprint(reviews, len(v.status.Plans), form.HasMachines, form.OffersPlan, form.HasVolumes, form.HasUnplanned)
}

// survey decides what the page offers first. Once the volumes of all plans have left their home, the
// next step is the same as without a plan.
func (f *failoverForm) survey(v *visit, list api.MachineList, reviews bool) {
	f.OffersPlan = f.HasMachines || (len(v.status.Plans) > 0 && reviews)
	for _, g := range v.status.Groups {
		if len(g.Volumes) == 0 || startsAsMachine(v.status, list, g.ID) {
			continue
		}

		plan, _ := api.PlanOf(v.status.Plans, g.ID)
		hasLeft := g.Home() != "" || g.Elsewhere != nil
		f.HasVolumes = true
		f.HasUnplanned = f.HasUnplanned || plan == "" || hasLeft
		f.OffersPlan = f.OffersPlan || (plan != "" && !hasLeft)
	}
}

// wantedFailover returns the machines that the address names, or else those that the situation
// advises, and whether to review them at once.
func (v *visit) wantedFailover() (wanted api.Selection, reviews bool) {
	wanted = v.requested()
	if s := v.status.Situation; wanted.All() && s != nil && s.Step == api.StepFailOver {
		if s.Stage == api.SiteHostLost {
			wanted.Hosts = strings.Join(s.Hosts, ",")
		} else {
			wanted.Machines = strings.Join(s.Machines, ",")
		}
	}
	return wanted, !wanted.All() && v.query("choose") == ""
}

// reviewFailover returns nil if the plan has none of the wanted machines.
func (v *visit) reviewFailover(ctx context.Context, form failoverForm, wanted api.Selection, list api.MachineList) (*failoverReview, error) {
	var ids []string
	for _, m := range form.members {
		if selects(wanted, m) {
			ids = append(ids, m.GroupID)
		}
	}

	if len(ids) == 0 {
		return nil, nil
	}

	review, err := v.site.opt.Source.ReviewFailover(ctx, api.PlanFailoverRequest{
		Plan:       form.Plan.Name,
		PlanPoints: form.Points,
		Selection:  api.Selection{Machines: strings.Join(ids, ",")},
		Start:      form.Start,
		LeaveOff:   form.LeaveOff,
	})
	if err != nil {
		return nil, err
	}

	out := &failoverReview{PlanReview: review}
	for _, m := range review.Machines {
		m.Name = v.status.TitleOf(m.Name)
		out.add(m, v.volumesOf(m.GroupID))
	}

	for _, m := range list.Items {
		if selects(wanted, m) && !slices.Contains(ids, m.GroupID) && !m.Away && m.State != api.MachineRetired {
			out.Unplanned = append(out.Unplanned, m.Name)
		}
	}

	for _, g := range v.status.Groups {
		if g.Attached() && g.Awaited() && slices.Contains(wanted.HostNames(), g.Gateway.Name) && !slices.Contains(ids, g.ID) {
			out.Unplanned = append(out.Unplanned, g.Title())
		}
	}

	return out, nil
}

func (r *failoverReview) add(m api.ReviewMachine, volumes []string) {
	switch m.Action {
	case api.ReviewKeep:
		r.Kept = append(r.Kept, m.Name)
		return
	case api.ReviewSkip:
		r.Skipped = append(r.Skipped, m.Name)
		return
	case api.ReviewStart:
		r.IDs = append(r.IDs, m.GroupID)
		if m.Serve {
			r.Served = append(r.Served, volumes...)
		} else {
			r.Started = append(r.Started, m.Name)
		}
	case api.ReviewDefine:
		r.Off = append(r.Off, m.Name)
		r.IDs = append(r.IDs, m.GroupID)
	default:
		r.Blocked = append(r.Blocked, m.Name)
	}

	r.Rows = append(r.Rows, m)
}
