package web

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) overviewPage() *page {
	return &page{
		path: "/overview",
		file: "overview.html",
		nav:  "overview",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Overview"
			return nil
		},
		parts:   overviewParts,
		samples: daySamples,
	}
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

// overviewParts shows a few groups as cards, and many groups or any protected machines as one
// table.
func overviewParts(ctx context.Context, v *visit) ([]part, error) {
	groups := groupViews(v, listedGroups(v.status)...)
	parts := []part{{"health", "banners", systemBanners(v.status).withServed(v.servedGroups()).withServer(v)}}
	steps, incomplete := v.nextSteps()
	isNew := len(v.status.Volumes) == 0
	if incomplete && isNew {
		parts = append(parts, part{"next", "nextsteps", steps})
	}

	parts = append(parts, dayParts(ctx, v)...)
	if link := v.status.Link; link != nil && !link.Local { // also during an outage, because a new part reloads the page
		parts = append(parts, part{"provider-link", "link", link})
	}

	switch {
	case len(v.status.Groups) == 0 && !incomplete:
		parts = append(parts, part{"nogroups", "nogroups", v.status})
	case len(v.status.Groups) > cardsMax || slices.ContainsFunc(groups, func(g groupView) bool { return g.Protection != nil }):
		parts = append(parts, part{"fleet", "fleet", fleetOf(v.status, overviewRow(len(groups)))})
	default:
		for _, g := range groups {
			if unused := g.Name == api.DefaultGroup && len(g.Vols) == 0 && g.Word.Mark == "ok"; !unused {
				parts = append(parts, groupCard(ctx, v, "group-"+g.ID, g))
			}
		}
	}

	if incomplete && !isNew {
		parts = append(parts, part{"next", "nextsteps", steps})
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
		x := groupView{
			Group:   g,
			Word:    groupLabel(g),
			Waiting: g.Pending.Bytes + g.Pending.ActiveBytes,
			Link:    v.site.history.linkRate(g.ID),
			Vols:    slices.Concat(volumes[g.ID], volumes[g.Name]),
			Disks:   slices.Concat(disks[g.ID], disks[g.Name]),
			Outage:  v.status.Outage != nil,
			Drill:   lastDrillOf(v.status, g),
		}

		if g.Log.BudgetBytes > 0 {
			x.LogFill = 100 * float64(g.Log.UsedBytes) / float64(g.Log.BudgetBytes)
		}

		for i := range x.Vols {
			w := &x.Vols[i]
			w.Now = v.site.history.volumeRate(w.ID, v.status.Now)
			w.Standby = standbyLabel(x, w.Volume)
			x.Writing += float64(w.Now.Written)
			if i == 0 && !g.Moved && g.Elsewhere == nil && g.Protection == nil {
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
