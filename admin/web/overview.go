package web

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) overviewPage() *page {
	return &page{path: "/overview", file: "overview.html", nav: "overview", role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Overview"
			return nil
		},
		parts: overviewParts}
}

// totals sums the traffic of all groups.
type totals struct {
	Lag               float64
	Waiting           int64
	Link              float64
	Sent              uint64  // bytes since the start
	Committed, Packed uint64  // bytes that hosts wrote in committed epochs, and the size of their packs
	Saved             float64 // percent
	Groups            int
	Volumes           int
	Hosts             int // sessions of hosts
	Role              api.Role
	WorstLagName      string
	Overflow          bool // more data is waiting than is counted
}

// groupView is a group on the overview.
type groupView struct {
	api.Group
	Word    stateLabel
	Waiting int64    // bytes
	Link    float64  // bytes per second now
	Writing float64  // bytes per second now
	LogFill float64  // percent
	Lag     *api.Lag // why the group lags; nil if it does not, and on a provider
	Vols    []volumeRow
	Disks   []api.Disk
	Drill   lastDrill
	OwnPage bool   // the group is being shown on its own page
	Outage  bool   // the state of the standby disks is unknown
	Unused  string // the first volume, when no host has used any since the start
}

// volumeRow is a volume in a list.
type volumeRow struct {
	api.Volume
	Now     sample
	Standby stateLabel // of its best standby disk
}

// barPart is one piece of a bar.
type barPart struct {
	Class   string
	Bytes   uint64
	Percent float64
	At      float64 // start of the piece, in percent
}

// overviewParts shows a few groups as cards, and many groups or any protected machines as one table.
func overviewParts(ctx context.Context, v *visit) ([]part, error) {
	groups := groupViews(v, v.status.Groups...)
	parts := []part{{"health", "banners", systemBanners(v.status)}}
	steps, incomplete := v.nextSteps()
	switch {
	case len(groups) == 0 && !incomplete:
		parts = append(parts, part{"nogroups", "nogroups", v.status})
	case len(groups) > cardsMax || slices.ContainsFunc(groups, func(g groupView) bool { return g.Protection != nil }):
		parts = append(parts, part{"fleet", "fleet", fleetOf(v.status, overviewRow(len(groups)))})
	default:
		for _, g := range groups {
			if unused := g.Name == api.DefaultGroup && len(g.Vols) == 0 && g.Word.Mark == "ok"; !unused {
				parts = append(parts, groupCard(ctx, v, "group-"+g.ID, g))
			}
		}
	}
	if incomplete {
		parts = append(parts, part{"next", "nextsteps", steps})
	}
	if v.status.Role != api.RoleProvider && len(v.status.Volumes) > 0 { // a provider sees neither the hosts nor the link
		parts = append(parts, part{"totals", "totals", totalsOf(v, groups)})
	}
	return append(parts, part{"latest", "latest", newest(v.site.opt.Source.Events(0), 6)}), nil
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
			Link: v.site.history.linkRate(g.ID),
			Vols: slices.Concat(volumes[g.ID], volumes[g.Name]), Disks: slices.Concat(disks[g.ID], disks[g.Name]), Outage: v.status.Outage != nil,
			Drill: lastDrillOf(v.status, g)}
		if g.Log.BudgetBytes > 0 {
			x.LogFill = 100 * float64(g.Log.UsedBytes) / float64(g.Log.BudgetBytes)
		}
		for i := range x.Vols {
			w := &x.Vols[i]
			w.Now = v.site.history.volumeRate(w.ID, v.status.Now)
			w.Standby = standbyLabel(x, w.Volume)
			x.Writing += float64(w.Now.Written)
			if i == 0 && !g.Moved && g.Protection == nil {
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
		t.Sent += g.Wire.SentBytes
		t.Committed += g.Wire.CommittedBytes
		t.Packed += g.Wire.PackBytes
		t.Waiting += g.Waiting
		t.Link += g.Link
		t.Overflow = t.Overflow || g.Rates.Overflow
		if g.LagSeconds > t.Lag {
			t.Lag, t.WorstLagName = g.LagSeconds, g.Name
		}
	}
	t.Saved = savedPercent(t.Committed, t.Packed)
	return t
}

// savedPercent returns the share of the committed writes that did not have to be sent. It is negative if more was sent than written.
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
