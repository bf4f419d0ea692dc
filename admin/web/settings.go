package web

import (
	"context"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const settingsEvery = 3 * time.Second // between two questions to the cluster for one reader

func (s *Site) settingsPage() *page {
	return &page{path: "/settings", file: "settings.html", nav: "settings", role: RoleViewer, parts: settingsParts,
		open: func(ctx context.Context, v *visit) error {
			v.title, v.model = "Settings", settingsOf(ctx, v)
			return nil
		}}
}

func (s *Site) groupSettingsPage() *page {
	return &page{path: "/groups/{group}/settings", file: "settings.html", nav: "points", role: RoleViewer, parts: settingsParts,
		open: func(ctx context.Context, v *visit) error {
			g, err := v.group()
			v.title, v.model = "Settings of "+g.FullName(), settingsOf(ctx, v)
			return err
		}}
}

// settingsView is what can be set.
type settingsView struct {
	OfGroup bool // the page is one group's, without what concerns the system
	Volumes []volumeSetting
	Groups  []groupSetting
	Locks   bool // are set here
	Alerts  api.Alerts
	Users   []api.User // for admins, as the tokens
	Tokens  []api.Token
}

type volumeSetting struct{ ID, Name, Sensitivity string }

type groupSetting struct {
	api.Group
	Rule  api.Retention
	Known bool // the rule
}

// Zone is the time zone that the group's limit was given; "" for the machine's, which comes in words.
func (g groupSetting) Zone() string {
	if g.Limit == nil || strings.Contains(g.Limit.Zone, " ") {
		return ""
	}
	return g.Limit.Zone
}

func settingsOf(ctx context.Context, v *visit) settingsView {
	src := v.site.opt.Source
	view := settingsView{Alerts: src.Alerts(), Locks: v.status.Role != api.RoleGateway}
	var groups []api.Group // each costs a question to the cluster, so several are never on one page
	if view.OfGroup = v.http.PathValue("group") != ""; view.OfGroup {
		if g, err := v.group(); err == nil {
			groups = []api.Group{g}
		}
	} else if len(v.status.Groups) == 1 {
		groups = v.status.Groups
	}
	for _, x := range v.status.Volumes {
		if len(groups) == 0 || !groups[0].Has(x) {
			continue
		}
		p, err := remember(v, "packaging "+x.ID, settingsEvery, func() (api.Packaging, error) { return src.Packaging(ctx, x.Name) })
		if err == nil { // a provider packages nothing
			view.Volumes = append(view.Volumes, volumeSetting{x.ID, x.Name, p.Sensitivity})
		}
	}
	for _, g := range groups {
		plan, err := remember(v, "retention "+g.ID, settingsEvery, func() (api.RetentionPlan, error) { return src.Retention(ctx, g.ID) })
		view.Groups = append(view.Groups, groupSetting{g, plan.Retention, err == nil})
	}
	if v.viewer.MayAdminister() {
		view.Users, view.Tokens = src.Users(), src.Tokens()
	}
	return view
}

// settingsParts lists what is set now, beside the forms that set it. A volume or a group more is another page; so is a
// rule that comes to be known, for then there is a form for it. One that is not known for a while is none: what is
// typed into its form stays.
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
	parts = append(parts, part{"alerts", "alertsnow", view.Alerts})
	if v.viewer.MayAdminister() {
		parts = append(parts, part{"users", "usersnow", view.Users}, part{"tokens", "tokensnow", view.Tokens})
	}
	return parts, nil
}
