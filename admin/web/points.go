package web

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	pointsEvery  = 2 * time.Second
	diffFilesMax = 500
)

// pointsView is what the page of a group says about its recovery points.
type pointsView struct {
	Group     api.Group
	Problem   *api.Problem // why there is no list
	Outage    *api.Outage
	HasPoints bool
	Named     int
	Snapshots []api.Snapshot // the newest of the named points
	Schedules []api.Schedule
	Clones    []api.Clone
	Operator  bool
}

func pointsParts(ctx context.Context, v *visit, g api.Group) []part {
	view := pointsView{Group: g, Operator: v.viewer.MayOperate(), Outage: v.status.Outage}
	outline, err := cachedCall(v, "outline", pointsEvery, func() (api.PointOutline, error) {
		if view.Outage.Unreached() { // a query would delay the page
			return api.PointOutline{}, outageError(view.Outage)
		}
		return v.site.opt.Source.PointOutline(ctx, g.ID)
	})
	if err != nil {
		view.Problem = api.ProblemOf(err)
	}

	view.HasPoints = len(outline.Points) > 0
	view.Named = outline.Named
	for _, p := range outline.Points {
		if p.Name != "" {
			view.Snapshots = append(view.Snapshots, p)
		}
	}

	clones, _ := cachedCall(v, "clones", pointsEvery, func() ([]api.Clone, error) { return v.site.opt.Source.Clones(ctx) })
	for _, c := range clones {
		if c.Group == g.Name || c.Group == g.ID {
			view.Clones = append(view.Clones, c)
		}
	}

	parts := []part{{"summary", "pointsummary", view}, {"points", "snapshotlist", view}, {"clones", "clonelist", view}}
	if g.Gateway != nil { // only the gateway knows the schedules
		return parts
	}

	view.Schedules, _ = v.site.opt.Source.Schedules(g.ID) // it fails only if the group is gone
	return append(parts, part{"schedules", "schedulelist", view})
}

// diffFragment compares two points.
func (s *Site) diffFragment() *page {
	return &page{
		path:     "/groups/{group}/diff",
		file:     "diff.html",
		nav:      "points",
		role:     RoleOperator,
		fragment: true,
		long:     comparePoints,
	}
}

func comparePoints(ctx context.Context, v *visit, report func(api.Progress)) (any, error) {
	if v.query("from") == "" || v.query("volume") == "" {
		return nil, fmt.Errorf("%w: give the volume and the point to start from", api.ErrInvalid)
	}

	from, err := v.storedPoint(ctx, v.query("from"), report)
	if err != nil {
		return nil, err
	}

	view := diffView{FromName: pointName(from)}
	var toLabel string
	if text := v.query("to"); text != "" {
		to, err := v.storedPoint(ctx, text, report)
		if err != nil {
			return nil, err
		}
		toLabel = to.Point.ExactLabel()
		view.ToName = pointName(to)
	}

	view.SnapshotDiff, err = v.site.opt.Source.Diff(ctx, v.query("volume"), from.Point.ExactLabel(), toLabel, diffFilesMax, report)
	view.Shares = barOfBytes(view.Classes)
	return view, err
}

// storedPoint returns the point of the page's group that a name, a number or a time selects. It has
// the point assembled if necessary.
func (v *visit) storedPoint(ctx context.Context, text string, report func(api.Progress)) (api.Snapshot, error) {
	group := v.http.PathValue("group")
	point, err := v.site.opt.Source.Snapshot(ctx, group, text)
	if !errors.Is(err, api.ErrNotFound) || !isTime(text) {
		return point, err
	}

	at, err := parseTime(text, v.site.opt.Source.Status().ClusterTime())
	if err != nil {
		return api.Snapshot{}, err
	}
	return v.site.opt.Source.AssembleSnapshot(ctx, group, at, report)
}

// pointName returns the time of a point, after its name if it has one.
func pointName(p api.Snapshot) string {
	if p.Name == "" {
		return momentText(p.Time)
	}
	return p.Name + " (" + momentText(p.Time) + ")"
}

// diffView is the difference between two points.
type diffView struct {
	api.SnapshotDiff
	Shares   []barPart
	FromName string
	ToName   string // empty for the current state
}

func barOfBytes(list []api.ClassBytes) []barPart {
	var chunks []api.ChunkCount
	for _, c := range list {
		chunks = append(chunks, api.ChunkCount{Class: c.Class, Bytes: uint64(max(c.Bytes, 0))})
	}
	return barOf(chunks)
}
