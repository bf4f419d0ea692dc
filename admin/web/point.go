package web

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const pointEvery = 3 * time.Second // interval between cluster queries for one viewer

func (s *Site) pointPage() *page {
	return &page{
		path:     "/groups/{group}/points/{point}",
		file:     "point.html",
		nav:      "points",
		role:     RoleViewer,
		redirect: toPointInJournal,
		open:     openPoint,
		parts:    pointParts,
	}
}

// pointView is one point.
type pointView struct {
	api.Snapshot
	Key    string // identifies the point in API calls: its name or its end
	Ref    string // identifies the group in API calls
	Of     string // the title of the group
	Scope  string // prefix for volume names in commands, where the name alone is ambiguous
	Rows   []pointVolume
	Moment []api.Snapshot // the points of the same moment in all groups; empty for a single snapshot
	Clones []api.Clone

	AtNode  bool // a node does not know when a snapshot expires
	HasLock bool // its group locks some points
}

// pointVolume is a volume within a point.
type pointVolume struct {
	api.SnapshotVolume
	Shares []barPart
}

// Selector returns the text that selects the point in a command: its name, or else its time.
func (p pointView) Selector() string {
	if p.Name != "" || p.Time.IsZero() {
		return p.Key
	}
	return p.Time.Local().Format(time.RFC3339Nano)
}

// DaysLeft returns the days until the snapshot expires, rounded up, or "" if it does not expire.
func (p pointView) DaysLeft() string {
	if p.Expires.IsZero() {
		return ""
	}
	hundredths := max(math.Ceil(time.Until(p.Expires).Hours()/24*100), 1)
	return strconv.FormatFloat(hundredths/100, 'f', -1, 64)
}

// Restore returns the address of the restore page for the point.
func (p pointView) Restore() string {
	return "/groups/" + url.PathEscape(p.Ref) + "/restore?" + pointQuery(p.Point.ExactLabel(), p.Time).Encode()
}

// toPointInJournal leads to the restore page if the address has a time, and its point is no longer
// stored.
func toPointInJournal(v *visit) string {
	if v.query("time") == "" || v.streams() || v.status.Outage.Unreached() {
		return ""
	}

	group, label := v.http.PathValue("group"), v.http.PathValue("point")
	if _, err := v.site.opt.Source.Snapshot(v.http.Context(), group, label); !errors.Is(err, api.ErrNotFound) {
		return ""
	}
	return "/groups/" + url.PathEscape(group) + "/restore?" + url.Values{"point": {label}, "time": {v.query("time")}}.Encode()
}

func openPoint(ctx context.Context, v *visit) error {
	view, err := pointOf(ctx, v)
	if err == nil && view.Name != "" && len(v.status.Groups) > 1 {
		if m, err := v.site.opt.Source.Moment(ctx, view.Ref, view.Key); err == nil && len(m.Points) > 1 { // the point is shown without it too
			view.Moment = m.Points
		}
	}

	for i, p := range view.Moment {
		g, _ := v.status.Group(p.GroupID) // a deleted group keeps the name that its point has
		view.Moment[i].Group = cmp.Or(g.Title(), p.Group)
	}

	v.title = "Recovery point of " + momentText(view.Time)
	if view.Name != "" {
		v.title = "Snapshot " + view.Name
	}

	v.model = view
	return err
}

// pointOf finds the point that the page is about, and the clones of it.
func pointOf(ctx context.Context, v *visit) (pointView, error) {
	view, src := pointView{Key: v.http.PathValue("point")}, v.site.opt.Source
	p, err := cachedCall(v, "point", pointEvery, func() (api.Snapshot, error) { return src.Snapshot(ctx, v.http.PathValue("group"), view.Key) })
	if err != nil {
		return view, err
	}

	view.Snapshot, view.Ref = p, p.Group
	if g, err := v.group(); err == nil && g.Gateway != nil {
		view.Ref, view.Scope = g.ID, v.status.NameOf(g)+"/"
	} else if err == nil && slices.ContainsFunc(p.Volumes, func(x api.SnapshotVolume) bool { return !slices.Contains(g.Volumes, x.Name) }) {
		view.Scope = v.status.NameOf(g) + "/"
	}

	g, _ := v.group() // the points of a deleted group can still be shown
	view.Of = cmp.Or(g.Title(), p.Group)
	view.AtNode = v.atNode()
	view.HasLock = g.Kept != nil && g.Kept.LockDays+g.Kept.MinimumDays > 0
	for _, x := range p.Volumes {
		view.Rows = append(view.Rows, pointVolume{x, barOf(x.Chunks)})
	}

	clones, err := cachedCall(v, "clones", pointEvery, func() ([]api.Clone, error) { return src.Clones(ctx) })
	if err != nil && !errors.Is(err, api.ErrUnsupported) {
		return view, err
	}

	for _, c := range clones {
		if c.Point.End == p.Point.End && c.Point.Timeline == p.Point.Timeline {
			view.Clones = append(view.Clones, c)
		}
	}

	return view, nil
}

// pointParts returns the live parts of a point: why it is kept, whether it was verified, its
// clones, and whether it was deleted.
func pointParts(ctx context.Context, v *visit) ([]part, error) {
	view, err := pointOf(ctx, v)
	var out pointProblem
	switch {
	case errors.Is(err, api.ErrNotFound):
		out.Gone = true
	case err != nil:
		out.Problem = api.ProblemOf(err)
	default:
		v.model = view
	}

	last, _ := v.model.(pointView) // keep the last state while the cluster is unreachable
	out.Restore = last.Restore()
	return []part{{"trouble", "pointtrouble", out}, {"about", "pointabout", last}, {"open", "pointclones", last}}, nil
}

// pointProblem says why the current state of a point cannot be shown.
type pointProblem struct {
	Restore string // the address of the restore page
	Gone    bool
	Problem *api.Problem
}
