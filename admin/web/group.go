package web

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) groupPage() *page {
	return &page{
		path:  "/groups/{group}",
		file:  "group.html",
		nav:   "points",
		role:  RoleViewer,
		parts: groupParts,
		open: func(_ context.Context, v *visit) error {
			g, err := v.group()
			v.title, v.model = "Group "+g.Title(), g
			return err
		},
		variant: func(v *visit) string {
			g, _ := v.group() // a deleted group has other parts
			return fmt.Sprint(g.Title(), g.Moved || g.Elsewhere != nil)
		},
	}
}

// group returns the group that the page is about.
func (v *visit) group() (api.Group, error) { return v.status.Group(v.http.PathValue("group")) }

func groupParts(ctx context.Context, v *visit) ([]part, error) {
	g, err := v.group()
	if err != nil {
		return []part{{"gone", "gone", v.http.PathValue("group")}}, nil
	}

	view := groupViews(v, g)[0]
	view.OwnPage = true

	var events []api.Event
	for _, e := range v.site.opt.Source.Events(0) {
		if e.Group != "" && g.Called(e.Group) {
			events = append(events, e)
		}
	}

	parts := pointsParts(ctx, v, g)
	if g.Protection != nil {
		parts = append(parts, part{"machine", "machine", machineView{*g.Protection, machineLabel(g)}})
	}
	return append(parts, part{"alerts", "banners", groupBanners(g, v.status.Alerts)}, groupCard(ctx, v, "state", view), part{"latest", "eventlist", newest(events, 6)}), nil
}

func groupCard(ctx context.Context, v *visit, id string, g groupView) part {
	if g.Gateway != nil {
		return part{id, "providercard", g}
	}
	if lag, err := v.site.opt.Source.ExplainLag(ctx, g.ID); err == nil && lag.Behind && !g.CutOff {
		g.Lag = &lag
	}
	return part{id, "groupcard", g}
}
