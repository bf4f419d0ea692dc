package web

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) overviewPage() *page {
	return &page{path: "/{$}", file: "overview.html", nav: "overview", role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Overview"
			return nil
		},
		parts: overviewParts}
}

// totals is the first line of the overview.
type totals struct {
	Lag          float64
	Waiting      int64
	Link         float64
	Host, Wire   uint64
	Saved        float64 // percent
	Groups       int
	Volumes      int
	Hosts        int // sessions of hosts
	Role         api.Role
	WorstLagName string
	Overflow     bool // more data is waiting than is counted
	CutOff       bool // the provider is unreachable, so unsent bytes do not count as saved
}

// groupView is a group on the overview.
type groupView struct {
	api.Group
	Word    stateLabel
	Waiting int64    // bytes
	Link    float64  // bytes per second now
	Writing float64  // bytes per second now
	Saved   float64  // percent of what hosts wrote
	LogFill float64  // percent
	Lag     *api.Lag // why the group lags; nil if it does not, and on a provider
	Vols    []volumeRow
	Disks   []api.Disk
	OwnPage bool   // the group is being shown on its own page
	Outage  bool   // the state of the standby disks is unknown
	Unused  string // the first volume, when no host has used any since the start
}

// volumeRow is a volume in a list.
type volumeRow struct {
	api.Volume
	Now    sample
	Shares []barPart
}

// barPart is one piece of a bar.
type barPart struct {
	Class   string
	Bytes   uint64
	Percent float64
	At      float64 // start of the piece, in percent
}

func overviewParts(ctx context.Context, v *visit) ([]part, error) {
	groups := groupViews(v, v.status.Groups...)
	parts := []part{{"health", "health", headline(v.status)}, {"alerts", "alerts", withoutHeadlineAlert(v.status.Health, firing(v.site.opt.Source.Alerts().Items))}}
	if v.status.Role != api.RoleProvider { // a provider sees neither the hosts nor the link
		parts = append(parts, part{"totals", "totals", totalsOf(v, groups)})
	}
	if len(groups) > cardsMax {
		parts = append(parts, part{"fleet", "fleet", fleetOf(v.status, urgent)})
	} else {
		for _, g := range groups {
			unused := g.Name == api.DefaultGroup && len(g.Vols) == 0 && len(groups) > 1 && g.Word.Mark == "ok"
			if !unused {
				parts = append(parts, groupCard(ctx, v, "group-"+g.ID, g))
			}
		}
	}
	if len(groups) == 0 {
		parts = append(parts, part{"nogroups", "nogroups", v.status})
	}
	return append(parts, part{"latest", "latest", newest(v.site.opt.Source.Events(0), 6)}), nil
}

// headline returns the system's health. It is not shown as healthy while one of several groups needs an operator.
func headline(st api.Status) api.Health {
	if st.Health.State == api.HealthOK && len(st.Groups) > 1 {
		if g := st.Glances()[0]; g.Standing == api.NeedsPerson {
			return api.Health{State: api.HealthDegraded, Reason: "group " + g.FullName() + " needs you: " + g.Why}
		}
	}
	return st.Health
}

// groupViews joins each group with its volumes, disks and rates.
func groupViews(v *visit, groups ...api.Group) []groupView {
	volumes, disks := map[string][]volumeRow{}, map[string][]api.Disk{}
	groupOf := map[string]string{}
	for _, x := range v.status.Volumes {
		g := cmp.Or(x.GroupID, x.Group)
		volumes[g] = append(volumes[g], volumeRow{Volume: x})
		groupOf[x.ID] = g
	}
	for _, d := range v.status.Disks {
		g := groupOf[d.VolumeID]
		disks[g] = append(disks[g], d)
	}
	out := make([]groupView, 0, len(groups))
	for _, g := range groups {
		x := groupView{Group: g, Word: groupLabel(g), Waiting: g.Pending.Bytes + g.Pending.ActiveBytes,
			Link: v.site.history.linkRate(g.ID), Saved: savedPercent(g.Wire.HostBytes, g.Wire.SentBytes),
			Vols: slices.Concat(volumes[g.ID], volumes[g.Name]), Disks: slices.Concat(disks[g.ID], disks[g.Name]), Outage: v.status.Outage != nil}
		if g.Log.BudgetBytes > 0 {
			x.LogFill = 100 * float64(g.Log.UsedBytes) / float64(g.Log.BudgetBytes)
		}
		for i := range x.Vols {
			w := &x.Vols[i]
			w.Now, w.Shares = v.site.history.volumeRate(w.ID, v.status.Now), barOf(w.Chunks)
			x.Writing += float64(w.Now.Written)
			if i == 0 && !g.Moved {
				x.Unused = w.Name
			}
			if w.Host != (api.HostCounters{}) {
				x.Unused = ""
			}
		}
		out = append(out, x)
	}
	return out
}

func totalsOf(v *visit, groups []groupView) totals {
	t := totals{Groups: len(groups), Volumes: len(v.status.Volumes), Hosts: len(v.site.opt.Source.Sessions()), Role: v.status.Role}
	for _, g := range groups {
		t.Host += g.Wire.HostBytes
		t.Wire += g.Wire.SentBytes
		t.Waiting += g.Waiting
		t.Link += g.Link
		t.Overflow, t.CutOff = t.Overflow || g.Rates.Overflow, t.CutOff || g.CutOff
		if g.LagSeconds > t.Lag {
			t.Lag, t.WorstLagName = g.LagSeconds, g.Name
		}
	}
	t.Saved = savedPercent(t.Host, t.Wire)
	return t
}

// savedPercent returns the share of the hosts' writes that did not have to be sent. It is negative if more was sent than written.
func savedPercent(host, wire uint64) float64 {
	if host == 0 {
		return 0
	}
	return 100 * (1 - float64(wire)/float64(host))
}

// barOf sums chunks by class.
func barOf(chunks []api.ChunkCount) []barPart {
	var out []barPart
	total, at := 0.0, 0.0
	sum := classBytes(chunks)
	for _, n := range sum {
		total += float64(n)
	}
	for i, n := range sum {
		if n > 0 {
			p := 100 * float64(n) / total
			out = append(out, barPart{classOrder[i], n, p, at})
			at += p
		}
	}
	return out
}

// newest returns the last n events, newest first.
func newest(events []api.Event, n int) []api.Event {
	out := []api.Event{}
	for i := len(events) - 1; i >= 0 && len(out) < n; i-- {
		out = append(out, events[i])
	}
	return out
}

// withoutHeadlineAlert removes the alert that would repeat the headline. It keeps a silenced alert, to show the silence.
func withoutHeadlineAlert(h api.Health, alerts []api.Alert) []api.Alert {
	repeats := func(a api.Alert) bool { return h.Action != "" && a.Action == h.Action && a.SilencedUntil.IsZero() }
	if rest := slices.DeleteFunc(slices.Clone(alerts), repeats); len(rest) == len(alerts)-1 {
		return rest
	}
	return alerts
}

// firing returns the alerts that are firing.
func firing(all []api.Alert) []api.Alert {
	out := []api.Alert{}
	for _, a := range all {
		if a.State == "firing" {
			out = append(out, a)
		}
	}
	return out
}
