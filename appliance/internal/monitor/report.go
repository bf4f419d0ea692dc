package monitor

import (
	"cmp"
	"math"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// SiteReport implements admin.Alerter.
func (a *Alerter) SiteReport() (api.SiteReport, error) {
	list, err := a.overview.Machines()
	if err != nil {
		return api.SiteReport{}, err
	}
	st := a.overview.Status()
	var storage []api.ReportStorage
	for _, s := range st.Space {
		storage = append(storage, api.ReportStorage{Host: st.Node, Space: s})
	}
	return siteReport(&st, list, storage), nil
}

func siteReport(st *api.Status, list api.MachineList, storage []api.ReportStorage) api.SiteReport {
	out := api.SiteReport{Made: st.Now, Summary: "The status is " + st.Health.State + ".", Machines: []api.ReportMachine{}, Hosts: list.Hosts, Storage: storage}
	if st.Situation != nil {
		out.Summary = st.Situation.Text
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
	for _, m := range list.Items {
		out.Machines = append(out.Machines, api.ReportMachine{Name: m.Name, Host: cmp.Or(m.Live.Gateway, m.Live.Node), State: m.State, Loss: m.Recovery.Loss,
			LastDrill: m.LastDrill, Drilled: m.Drilled, DiskBytes: size[m.GroupID], StoredBytes: stored[m.GroupID]})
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
