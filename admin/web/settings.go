package web

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const settingsEvery = 3 * time.Second // interval between cluster queries for one viewer

func (s *Site) settingsPage() *page {
	return &page{
		path:  "/settings",
		file:  "settings.html",
		nav:   "settings",
		role:  RoleViewer,
		parts: settingsParts,
		open: func(ctx context.Context, v *visit) error {
			view := settingsOf(ctx, v)
			if len(view.Groups) == 0 || v.atNode() { // otherwise the rule of the only group is all that matters
				d := v.defaults(ctx)
				view.Defaults = &d
			}
			v.title, v.model = "Settings", view
			return nil
		},
	}
}

func (s *Site) groupSettingsPage() *page {
	return &page{
		path:  "/groups/{group}/settings",
		file:  "settings.html",
		nav:   "points",
		role:  RoleViewer,
		parts: settingsParts,
		open: func(ctx context.Context, v *visit) error {
			g, err := v.group()
			v.title, v.model = "Settings of "+g.Title(), settingsOf(ctx, v)
			return err
		},
	}
}

func (s *Site) passwordPage() *page {
	return &page{
		path: "/password",
		file: "password.html",
		nav:  "settings",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Change your password"
			return nil
		},
	}
}

// settingsView is the content of the settings page.
type settingsView struct {
	OfGroup bool // the page shows one group and no system settings
	Volumes []volumeSetting
	Groups  []groupSetting
	Link    *api.Link // of a gateway; nil on the page of a group
	Locks   bool      // locks can be set at this daemon
	Alerts  api.Alerts
	Users   []api.User // only for admins, like the tokens
	Tokens  []api.Token

	Defaults *defaultsView // only in the frame
}

type volumeSetting struct{ ID, Name, Sensitivity string }

type groupSetting struct {
	api.Group
	Rule    api.Retention
	Known   bool // the retention rule is known
	Default bool // it is the cluster's default
}

// Counts returns the fields of the form for the retention rule.
func (g groupSetting) Counts() []keepCount { return keepCounts(&g.Rule) }

// Zone returns the time zone of the group's bandwidth limit, or "" for the machine's zone.
func (g groupSetting) Zone() string { return g.Limit.Setting().Zone }

func settingsOf(ctx context.Context, v *visit) settingsView {
	src := v.site.opt.Source
	view := settingsView{Alerts: src.Alerts(), Locks: v.status.Role != api.RoleGateway}
	var groups []api.Group // each group costs a cluster query, so a page never shows more than one
	if view.OfGroup = v.http.PathValue("group") != ""; view.OfGroup {
		if g, err := v.group(); err == nil {
			groups = []api.Group{g}
		}
	} else if listed := listedGroups(v.status); len(listed) == 1 && !v.scope().OnlyMachines() {
		groups = listed
	}

	if !view.OfGroup {
		view.Link = v.status.Link
	}

	for _, x := range v.status.Volumes {
		if len(groups) == 0 || !groups[0].Has(x) {
			continue
		}
		p, err := cachedCall(v, "packaging "+x.ID, settingsEvery, func() (api.Packaging, error) { return src.Packaging(ctx, x.Name) })
		if err == nil { // a provider has no encoding settings
			view.Volumes = append(view.Volumes, volumeSetting{x.ID, x.Name, p.Sensitivity})
		}
	}

	for _, g := range groups {
		plan, err := cachedCall(v, "retention "+g.ID, settingsEvery, func() (api.RetentionPlan, error) { return src.Retention(ctx, g.ID) })
		view.Groups = append(view.Groups, groupSetting{g, plan.Retention, err == nil, plan.Default})
	}

	if v.viewer.MayAdminister() {
		view.Users, view.Tokens = src.Users(), src.Tokens()
	}
	return view
}

// settingsParts returns the current values, which are shown next to their forms. A new volume or
// group reloads the page, and so does a retention rule that becomes known, because it gets a form.
// A rule that is temporarily unknown causes no reload, so that the input in its form is kept.
func settingsParts(ctx context.Context, v *visit) ([]part, error) {
	view, had := settingsOf(ctx, v), map[string]bool{}
	if opened, ok := v.model.(settingsView); ok {
		for _, g := range opened.Groups {
			had[g.ID] = g.Known
		}
	}

	var parts []part
	for _, x := range view.Volumes {
		parts = append(parts, part{"sens-of-" + x.ID, "sensnow", x})
	}

	for _, g := range view.Groups {
		known := "rule-of-"
		if !g.Known && !had[g.ID] {
			known = "no-rule-of-"
		}
		parts = append(parts, part{known + g.ID, "rulenow", g}, part{"mode-of-" + g.ID, "modenow", g}, part{"quota-of-" + g.ID, "quotanow", g},
			part{"lock-of-" + g.ID, "locknow", g})
	}

	if view.OfGroup {
		return parts, nil
	}

	if view.Link != nil {
		parts = append(parts, part{"link-now", "linknow", view.Link})
	}

	parts = append(parts, part{"alerts", "alertsnow", view.Alerts})
	if v.viewer.MayAdminister() {
		parts = append(parts, part{"users", "usersnow", view.Users}, part{"tokens", "tokensnow", view.Tokens})
	}
	return parts, nil
}
