package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
)

// machineRowsMax limits each table of the page Machines, which the browser lays out again every
// second.
const machineRowsMax = 100

// firstPage serves the machines if there are any or they are the next step, and otherwise the
// overview of the storage.
func (s *Site) firstPage(machines, overview http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		list, _ := s.opt.Source.MachineList() // the overview explains a daemon that has not started
		st := s.opt.Source.Status()
		scope := (&visit{site: s, status: st}).scope()
		newSite := st.Role == api.RoleProvider && len(list.Hosts) > 0 && st.Situation != nil && st.Situation.Stage == api.SiteEmpty
		if (newSite || scope.Machines) && !scope.StartsWithVolumes() {
			machines.ServeHTTP(w, r)
		} else {
			overview.ServeHTTP(w, r)
		}
	})
}

func (s *Site) machinesPage() *page {
	return &page{
		path:    "/machines",
		file:    "machines.html",
		nav:     "machines",
		role:    RoleViewer,
		parts:   machinesParts,
		samples: daySamples,
		open: func(_ context.Context, v *visit) error {
			v.title, v.model = "Machines", v.query("find")
			return nil
		},
	}
}

// machineRow is a machine with its state in words.
type machineRow struct {
	api.MachineStatus
	Word   stateLabel
	AtNode bool
	Notes  []string // the reason for the state, and the other problems
}

var machineMarks = map[api.MachineState]string{
	api.MachineProtected:   "ok",
	api.MachineRetired:     "idle",
	api.MachineOverdue:     "bad",
	api.MachineUnprotected: "bad",
	api.MachineTwoCopies:   "bad",
}

func (v *visit) machineRow(m api.MachineStatus) machineRow {
	text := strings.ReplaceAll(string(cmp.Or(m.State, api.MachineUnknown)), "-", " ")
	row := machineRow{
		MachineStatus: m,
		Word:          stateLabel{cmp.Or(machineMarks[m.State], "warn"), sentence(text)},
		AtNode:        v.atNode(),
	}

	if s := v.status.Situation; s != nil && s.Stage == api.SiteHostLost && !m.Away && m.State == api.MachineUnprotected && slices.Contains(s.Hosts, m.Live.Gateway) {
		row.Word.Text = "Host unreachable" // its recovery points are intact
		return row
	}

	if m.State == api.MachineTwoCopies && m.Away && len(m.Copies) == 1 && m.Copies[0].Power == "paused" && m.Copies[0].Gateway == m.Home.Gateway {
		row.Word.Mark, row.Notes = "warn", []string{"its outdated copy on " + m.Home.Gateway + " is paused; a failback replaces that copy"}
	} else if m.Reason != "" {
		row.Notes = append(row.Notes, m.Reason)
	}

	for _, p := range m.Recovery.Problems {
		if p.Text != m.Reason {
			row.Notes = append(row.Notes, p.Text)
		}
	}

	return row
}

// Host names the place of the machine.
func (m machineRow) Host() string {
	if m.Away {
		return "standby site"
	}
	return cmp.Or(m.Live.Gateway, m.Live.Where())
}

// NeedsAttention reports whether the machine is neither protected nor retired.
func (m machineRow) NeedsAttention() bool { return m.Word.Mark == "bad" || m.Word.Mark == "warn" }

func (m machineRow) urgency() int {
	return slices.Index([]string{"idle", "ok", "warn", "bad"}, m.Word.Mark)
}

// unprotectedRow is a VM that nothing copies.
type unprotectedRow struct {
	api.UnprotectedVM
	Host gatewayLink
}

// unprotectedOf returns a host's unprotected VMs, without the outdated copies of machines that run
// elsewhere.
func unprotectedOf(list api.MachineList, h api.MachineHost) []api.UnprotectedVM {
	return slices.DeleteFunc(slices.Clone(h.Unprotected), func(vm api.UnprotectedVM) bool {
		isVM := func(p api.MachinePlace) bool { return vm.Name != "" && p.Gateway == h.Gateway && p.Domain == vm.Name }
		return slices.ContainsFunc(list.Items, func(m api.MachineStatus) bool { return m.Away && (isVM(m.Home) || slices.ContainsFunc(m.Copies, isVM)) })
	})
}

// inventory is the content of the page Machines.
type inventory struct {
	Rows []machineRow
	VMs  []unprotectedRow

	All, Attention, Unprotected int // counted without regard to the search
	Omitted                     int // matches that have no row
	Attached                    int // groups of volumes that belong to no machine

	Find                 string
	Stale, AtNode, Admin bool
}

func (v *visit) inventory(list api.MachineList) inventory {
	list.Items = slices.DeleteFunc(slices.Clone(list.Items), isServed) // their volumes are no machines
	out := inventory{
		All:    len(list.Items),
		Find:   v.query("find"),
		Stale:  list.Stale,
		AtNode: v.atNode(),
		Admin:  v.viewer.MayAdminister(),
	}

	words := strings.Fields(strings.ToLower(out.Find))
	matches := func(fields ...string) bool {
		text := strings.ToLower(strings.Join(fields, " "))
		return !slices.ContainsFunc(words, func(w string) bool { return !strings.Contains(text, w) })
	}

	hasMachine := map[string]bool{}
	for _, m := range list.Items {
		row := v.machineRow(m)
		hasMachine[m.GroupID] = true
		if row.NeedsAttention() {
			out.Attention++
		}
		if matches(m.Title(), m.Name, row.Host(), m.Live.Where(), m.Live.Host, m.Live.Domain, m.Plan, row.Word.Text) {
			out.Rows = append(out.Rows, row)
		}
	}

	slices.SortStableFunc(out.Rows, func(a, b machineRow) int { return b.urgency() - a.urgency() })

	for _, h := range list.Hosts {
		link := v.gatewayLink(list, h.Gateway)
		for _, vm := range unprotectedOf(list, h) {
			out.Unprotected++
			if matches(vm.Name, h.Gateway, h.Hostname, "unprotected") {
				out.VMs = append(out.VMs, unprotectedRow{vm, link})
			}
		}
	}

	for _, g := range v.status.Groups {
		if !hasMachine[g.ID] && len(g.Volumes) > 0 {
			out.Attached++
		}
	}

	if v.query("all") == "" {
		found := len(out.Rows) + len(out.VMs)
		out.Rows, out.VMs = out.Rows[:min(len(out.Rows), machineRowsMax)], out.VMs[:min(len(out.VMs), machineRowsMax)]
		out.Omitted = found - len(out.Rows) - len(out.VMs)
	}

	return out
}

// banners returns the system's banners. They do not report that all is well while a VM is
// unprotected.
func (in inventory) banners(st api.Status) banners {
	out := systemBanners(st)
	if s := out.Situation; s != nil && s.Stage == api.SiteProtected && in.Unprotected > 0 {
		s.Mark, s.Text = "warn", strings.TrimSuffix(s.Text, ".")+", but "+english.Plural(in.Unprotected, "VM is", "VMs are")+" not."
		s.Label, s.Link = "Select VMs to protect", "/protect"
	}
	if out.Summary.Mark == "ok" && slices.ContainsFunc(in.Rows, func(m machineRow) bool { return m.NeedsAttention() || len(m.Recovery.Problems) > 0 }) {
		out.Summary = stateLabel{"warn", "A machine below has a problem."}
	}
	return out
}

func machinesParts(ctx context.Context, v *visit) ([]part, error) {
	list, err := v.site.opt.Source.MachineList()
	in := v.inventory(list)
	table := part{"machines", "inventory", in}
	if err != nil {
		table = part{"machines", "problem", api.ProblemOf(err)}
	}

	next := part{"next", "nothing", nil}
	if steps, incomplete := v.nextSteps(); incomplete {
		next = part{"next", "nextsteps", steps}
	}

	top, busy := in.banners(v.status).withServed(v.servedGroups()), activityOf(v.status, "")
	busy.Failbacks = slices.DeleteFunc(busy.Failbacks, api.FailbackRun.OnlyVolumes)
	if v.scope().StartsWithVolumes() { // otherwise this is the first page, which must report them
		top.Served = nil
		top.Moves = nil
		top.Cutovers = nil
	}

	if s := top.Situation; s != nil { // its button leads to the same page
		busy.Failbacks = slices.DeleteFunc(busy.Failbacks, func(r api.FailbackRun) bool { return s.Link == failbackPath(r.FailbackScope) })
		busy.Runs = slices.DeleteFunc(busy.Runs, func(r api.RunSummary) bool { return strings.HasSuffix(s.Link, "/runs/"+r.ID) })
	}

	return append([]part{{"health", "banners", top}, {"activity", "activity", busy}, table, next}, dayParts(ctx, v)...), nil
}

// activity lists the drills, failovers and failbacks that are in progress.
type activity struct {
	Runs      []api.RunSummary
	Failbacks []api.FailbackRun
}

// activityOf returns the activity that involves a group, or all activity if groupID is empty.
func activityOf(st api.Status, groupID string) (out activity) {
	plan, _ := api.PlanOf(st.Plans, groupID)
	for _, p := range st.Plans {
		if p.Active != nil && (groupID == "" || p.Name == plan) {
			out.Runs = append(out.Runs, *p.Active)
		}
	}

	for _, r := range st.Failbacks {
		if groupID == "" || slices.ContainsFunc(r.Machines, func(m api.FailbackMachine) bool { return m.GroupID == groupID }) {
			out.Failbacks = append(out.Failbacks, r)
		}
	}

	return out
}
