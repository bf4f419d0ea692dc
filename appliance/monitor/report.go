package monitor

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/sitereport"
	"github.com/weirstor/weir/appliance/monitor/alerts"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	reportHour       = 7           // in the daemon's time zone
	reportAfterStart = time.Minute // until the hosts have made contact
	secondsPerDay    = 24 * 60 * 60
)

// SiteReport implements admin.Alerter.
func (a *Alerter) SiteReport() (api.SiteReport, error) {
	list, err := a.overview.Machines()
	if err != nil {
		return api.SiteReport{}, err
	}
	st := a.overview.Status()
	seen, _, _ := a.overview.cluster.Latest()
	storage := hostStorage(otherHosts(seen, a.proc.CertName))
	for _, s := range a.overview.space.LongTerm() {
		storage = append(storage, api.ReportStorage{Host: st.Node, Space: s})
	}
	return siteReport(&st, list, storage), nil
}

func siteReport(st *api.Status, list api.MachineList, storage []api.ReportStorage) api.SiteReport {
	out := api.SiteReport{
		Made:     st.Now,
		Summary:  "The status is " + st.Health.State + ".",
		Machines: []api.ReportMachine{},
		Hosts:    list.Hosts,
		Storage:  storage,
	}

	if st.Situation != nil {
		out.Summary = st.Situation.Text
	}
	if text := st.OneComputerText(); text != "" {
		out.Summary += " Note that " + text + "."
	}

	size, stored := map[string]int64{}, map[string]int64{}
	for _, v := range st.Volumes {
		size[v.GroupID] += v.Size
	}

	for _, g := range st.Groups {
		if g.Quota != nil {
			stored[g.ID] = g.Quota.Held
		}
	}

	for _, m := range slices.Concat(list.Items, attachedGroups(st, list.Items)) {
		out.Machines = append(out.Machines, api.ReportMachine{
			Name:        m.Name,
			Host:        cmp.Or(m.Live.Gateway, m.Live.Node),
			State:       m.State,
			Loss:        m.Recovery.Loss,
			OneComputer: m.Recovery.OneComputer,
			LastDrill:   m.LastDrill,
			Drilled:     m.Drilled,
			DiskBytes:   size[m.GroupID],
			StoredBytes: stored[m.GroupID],
		})
	}

	for _, a := range st.Alerts {
		if !a.Clearing {
			out.Problems = append(out.Problems, a.Text)
		}
	}

	slices.SortStableFunc(out.Storage, func(a, b api.ReportStorage) int {
		return cmp.Compare(cmp.Or(a.FullSeconds, math.Inf(1)), cmp.Or(b.FullSeconds, math.Inf(1)))
	})

	return out
}

// attachedGroups describes the groups of attached volumes that are not among the machines.
func attachedGroups(st *api.Status, machines []api.MachineStatus) (out []api.MachineStatus) {
	for _, g := range st.Groups {
		listed := slices.ContainsFunc(machines, func(m api.MachineStatus) bool { return m.GroupID == g.ID })
		if listed || len(g.Volumes) == 0 || g.Recovery.State == api.RecoveryNotNeeded {
			continue
		}

		m := api.MachineStatus{Name: g.Title(), GroupID: g.ID, State: stateOf(g), Recovery: g.Recovery}
		m.Live.Gateway = st.Node
		if g.Gateway != nil {
			m.Live.Gateway = g.Gateway.Name
		}

		_, entry := api.PlanOf(st.Plans, g.ID)
		m.LastDrill, m.Drilled = entry.LastDrill, entry.Drilled
		out = append(out, m)
	}
	return out
}

// stateOf returns the state that a group of attached volumes would have as a machine.
func stateOf(g api.Group) api.MachineState {
	switch r := g.Recovery; {
	case g.Elsewhere != nil && g.Elsewhere.FailedOver:
		return api.MachineFailedOver
	case g.Elsewhere != nil:
		return api.MachineMoved
	case r.State == api.RecoveryBehind:
		return api.MachineOverdue
	case r.State == api.RecoveryUnprotected:
		return api.MachineUnprotected
	case r.AtRisk():
		return api.MachineAtRisk
	case r.State == api.RecoveryUnknown, r.State == "":
		return api.MachineUnknown
	}
	return api.MachineProtected
}

// hostStorage returns the file systems that other hosts have reported.
func hostStorage(hosts []*rpc.HostRecord) (out []api.ReportStorage) {
	for _, h := range hosts {
		list := h.GetReport().GetSpace()
		for _, s := range list[:min(len(list), hostSpacesMax)] {
			space := api.Space{
				Path:         plainLine(s.GetPath(), hostNameMax),
				Uses:         strings.Split(plainLine(s.GetUses(), hostNameMax), ","),
				SizeBytes:    s.GetSize(),
				FreeBytes:    s.GetFree(),
				ReserveBytes: s.GetReserve(),
				GrowthBytes:  float64(s.GetGrowthPerDay()) / secondsPerDay,
			}

			if space.GrowthBytes > 0 {
				space.FullSeconds = float64(space.FreeBytes) / space.GrowthBytes
			}

			out = append(out, api.ReportStorage{Host: h.GetName(), Space: space})
		}
	}

	return out
}

// lastDue returns the latest time up to now at which the daily or the weekly report was due.
func lastDue(now time.Time, every string) time.Time {
	due := time.Date(now.Year(), now.Month(), now.Day(), reportHour, 0, 0, 0, now.Location())
	for due.After(now) || every == api.ReportWeekly && due.Weekday() != time.Monday {
		due = due.AddDate(0, 0, -1)
	}
	return due
}

// mailReport queues the reports that have become due, also while the daemon was stopped.
func (a *Alerter) mailReport(now time.Time) {
	a.mu.Lock()
	last := a.mu.reported
	a.mu.Unlock()

	if last.Sub(now) > 24*time.Hour { // the clock was wrong
		last = time.Time{}
	}
	if !a.Sender.WantsReport() || !lastDue(now, api.ReportDaily).After(last) || now.Sub(a.proc.Started) < reportAfterStart {
		return
	}

	r, err := a.SiteReport()
	if err != nil { // the daemon is stopping
		return
	}

	st := a.overview.Status()
	for i, m := range r.Machines {
		r.Machines[i].Name = st.TitleOf(m.Name)
	}

	text := sitereport.Text(r)
	if page := a.proc.Addresses().Page; page != "" {
		text += "\n" + api.Step("The current report", strings.TrimSuffix(page, "/")+"/report") + "\n"
	}

	a.mu.Lock()
	for _, every := range []string{api.ReportDaily, api.ReportWeekly} {
		if due := lastDue(now, every); due.After(last) && !last.IsZero() { // the first pass only starts the schedule
			a.Sender.MailReport(every, alerts.Letter(a.proc.DisplayName(), now, "report", due.Format(time.DateOnly), "Report: "+r.Summary, text))
		}
	}

	a.mu.reported = now
	a.mu.Unlock()
	a.save()
}
