package web

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (s *Site) migrationsPage() *page {
	return &page{
		path: "/migrations",
		file: "migrations.html",
		nav:  "migrations",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Migration"
			return nil
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			order := []string{"fenced", "cutover", "following", "", "aborted", "done"}
			list := slices.SortedStableFunc(slices.Values(listedGroups(v.status)), func(a, b api.Group) int {
				return slices.Index(order, a.Migration) - slices.Index(order, b.Migration)
			})
			return []part{{"moves", "sitemoves", v.siteMoves()}, {"migrations", "migrationlist", list}}, nil
		},
	}
}

func (s *Site) migrationPage() *page {
	return &page{
		path: "/groups/{group}/migration",
		file: "migration.html",
		nav:  "migrations",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			g, err := v.group()
			v.title, v.model = "Migration of "+g.Title(), g
			return err
		},
		parts: migrationParts,
	}
}

// migrationView is a group with its latest migration.
type migrationView struct {
	Group     groupView
	Migration *api.Migration // nil when there never was one
	Problem   *api.Problem
	Operator  bool
	Outage    bool // the cluster does not answer
}

// Active reports whether a migration has begun and not ended.
func (m migrationView) Active() bool {
	return m.Migration != nil && m.Migration.State != "done" && m.Migration.State != "aborted"
}

// Ready reports whether the destination has caught up.
func (m migrationView) Ready() bool { return m.Migration != nil && m.Migration.Sync == nil }

func migrationOf(ctx context.Context, v *visit, g groupView) migrationView {
	out := migrationView{Group: g, Operator: v.viewer.MayOperate(), Outage: v.status.Outage != nil}
	cutOver := g.Elsewhere != nil && !g.Elsewhere.FailedOver && !g.Closed
	if g.Gateway != nil && !cutOver { // a node knows a migration only after its cutover
		return out
	}

	m, err := cachedCall(v, "migration "+g.ID, time.Second, func() (api.Migration, error) { return v.site.opt.Source.Migration(ctx, g.ID) })
	switch {
	case err == nil:
		out.Migration = &m
	case !errors.Is(err, api.ErrNotFound):
		out.Problem = api.ProblemOf(err)
	}
	return out
}

func migrationParts(ctx context.Context, v *visit) ([]part, error) {
	g, err := v.group()
	if err != nil {
		return []part{{"gone", "gone", v.http.PathValue("group")}}, nil
	}
	m := migrationOf(ctx, v, groupViews(v, g)[0])
	next := migrationActionsOf(m)
	next.AtNode = v.atNode()
	if g.Gateway != nil {
		list, _ := v.site.opt.Source.MachineList() // without it, the page only names the gateway
		next.Gateway = v.gatewayLink(list, g.Gateway.Name)
		next.GroupID = g.ID
	}

	return []part{{"where", "where", m}, {"hint", "hint", m}, {"act", "act", next}, {"steps", "steps", m}}, nil
}

// migrationActions holds the actions that are available for a migration. It contains no changing
// figures, so that its forms are replaced only when the actions change.
type migrationActions struct {
	Group     string
	Volumes   []string
	Lacking   []string // volumes without a standby disk
	FileOnly  []string // volumes whose standby disks are all files
	State     string   // of an active migration; empty when there is none
	Disks     int
	Moved     bool // the group was cut over
	Closed    bool
	Devices   []api.MigrationDisk // the destination disks that are block devices
	Elsewhere *api.Elsewhere
	Advice    string // the steps after a cutover or a failover
	Released  bool   // the cutover has detached standby disks
	AtNode    bool
	Gateway   gatewayLink // at a node: the gateway that has the group
	GroupID   string
	Returning bool // a failback has handed it over
	Outage    bool
	Operator  bool
	Problem   *api.Problem
}

// Unprotected reports whether no gateway has taken the group since it left.
func (a migrationActions) Unprotected() bool { return a.Elsewhere == nil || a.Elsewhere.Holder == "" }

func migrationActionsOf(m migrationView) migrationActions {
	a := migrationActions{
		Group:    m.Group.Name,
		Volumes:  m.Group.Volumes,
		Disks:    len(m.Group.Disks),
		Moved:    m.Group.Moved,
		Operator: m.Operator,
		Problem:  m.Problem,

		Returning: m.Group.Closed,
	}

	a.Elsewhere, a.Outage = m.Group.Elsewhere, m.Outage
	if a.Elsewhere != nil {
		a.Advice = a.Elsewhere.Action()
	}

	if m.Migration != nil {
		a.Advice = cmp.Or(m.Migration.Advice(), a.Advice)
		a.Released = len(m.Migration.Disks) > 0
		a.Closed = m.Migration.Closed
		a.Devices = slices.DeleteFunc(slices.Clone(m.Migration.Disks), func(d api.MigrationDisk) bool { return d.Kind != "block" })
	}

	if m.Active() {
		a.State, a.Moved, a.Elsewhere = m.Migration.State, false, nil
	}

	for _, name := range m.Group.Volumes {
		if !slices.ContainsFunc(m.Group.Disks, func(d api.Disk) bool { return d.Volume == name }) {
			a.Lacking = append(a.Lacking, name)
		} else if !slices.ContainsFunc(m.Group.Disks, func(d api.Disk) bool { return d.Volume == name && d.Kind != "raw" }) {
			a.FileOnly = append(a.FileOnly, name)
		}
	}

	return a
}
