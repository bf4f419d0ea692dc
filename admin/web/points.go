package web

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	pointsShown  = 50 // rows at a time
	pointsEvery  = 2 * time.Second
	lineSteps    = 120 // number of intervals in the timeline
	diffFilesMax = 500
)

// pointsView is the live content of the page of a group's recovery points.
type pointsView struct {
	Group    api.Group
	All      int
	Named    int
	Problem  *api.Problem // why there is no list
	Outage   *api.Outage
	Line     timeLine
	Rows     []api.Snapshot
	Older    uint64 // number before which there are more; 0 when there are none
	Clones   []api.Clone
	Operator bool
}

func pointsParts(ctx context.Context, v *visit, g api.Group) []part {
	view := pointsView{Group: g, Operator: v.viewer.MayOperate(), Outage: v.status.Outage}
	points, err := cachedCall(v, "points", pointsEvery, func() (p pointsView, err error) {
		if o := view.Outage; o.Unreached() { // a query would delay the page
			return p, outageError(o)
		}
		if p.Rows, p.Older, err = v.site.pageOf(ctx, g, 0); err != nil {
			return p, err
		}
		o, err := v.site.opt.Source.PointOutline(ctx, g.ID)
		if p.Older == 0 { // the cluster also counts the incomplete points of a first copy, which are not listed
			o.All, o.Points = len(p.Rows), p.Rows
		}
		p.All, p.Named, p.Line = o.All, o.Named, lineOf(o.Points)
		for i := range p.Line.Steps { // each point of the outline represents the same number of points
			p.Line.Steps[i].Points = p.Line.Steps[i].Points * o.All / len(o.Points)
		}
		return p, err
	})
	if err != nil {
		view.Problem = api.ProblemOf(err)
	}
	view.All, view.Named, view.Line, view.Rows, view.Older = points.All, points.Named, points.Line, points.Rows, points.Older
	clones, _ := cachedCall(v, "clones", pointsEvery, func() ([]api.Clone, error) { return v.site.opt.Source.Clones(ctx) })
	for _, c := range clones {
		if c.Group == g.Name || c.Group == g.ID {
			view.Clones = append(view.Clones, c)
		}
	}
	return []part{{"line", "timeline", view}, {"points", "pointlist", view}, {"clones", "clonelist", view}}
}

// pageOf returns the newest points numbered below before (0 for no bound), and the number at which the next page starts.
func (s *Site) pageOf(ctx context.Context, g api.Group, before uint64) (rows []api.Snapshot, older uint64, err error) {
	rows, more, err := s.opt.Source.SnapshotsBefore(ctx, g.ID, before, pointsShown)
	if more {
		older = rows[len(rows)-1].Number
	}
	return rows, older, err
}

// olderFragment returns the fragment with the next rows of the list of points.
func (s *Site) olderFragment() *page {
	return &page{path: "/groups/{group}/older", file: "older.html", nav: "points", role: RoleViewer, fragment: true,
		open: func(ctx context.Context, v *visit) error {
			g, err := v.group()
			if err != nil {
				return err
			}
			before, err := strconv.ParseUint(v.http.URL.Query().Get("before"), 10, 64)
			if err != nil {
				return fmt.Errorf("%w: before: %w", api.ErrInvalid, err)
			}
			rows, older, err := s.pageOf(ctx, g, before)
			if err != nil {
				return err
			}
			v.model = pointsView{Group: g, Rows: rows, Older: older, Operator: v.viewer.MayOperate()}
			return nil
		}}
}

// timeLine is all points of a group on a line from the oldest to now.
type timeLine struct {
	From, To time.Time
	Steps    []lineStep
	Marks    []lineMark
}

// lineStep counts the points in one interval of the timeline.
type lineStep struct {
	X, Height float64
	Points    int
	At        time.Time
}

// lineMark is a named point.
type lineMark struct {
	X    float64 // percent
	Name string
	End  uint64
	At   time.Time
}

// lineMarksMax limits the marks to a number that is still readable. The newest are shown.
const lineMarksMax = 40

// lineOf spreads points, newest first, over a line.
func lineOf(all []api.Snapshot) timeLine {
	var l timeLine
	for _, p := range all {
		if p.Time.IsZero() {
			continue
		}
		if p.Time.After(l.To) { // they are out of order where the provider's clock went back
			l.To = p.Time
		}
		if l.From.IsZero() || p.Time.Before(l.From) {
			l.From = p.Time
		}
	}
	span := l.To.Sub(l.From)
	if span <= 0 {
		return l
	}
	counts := make([]int, lineSteps)
	most := 1
	for _, p := range all {
		if p.Time.IsZero() {
			continue
		}
		at := float64(p.Time.Sub(l.From)) / float64(span)
		i := min(int(at*lineSteps), lineSteps-1)
		counts[i]++
		most = max(most, counts[i])
		if p.Name != "" && len(l.Marks) < lineMarksMax {
			l.Marks = append(l.Marks, lineMark{min(100*at, 99.65), p.Name, p.Point.End, p.Time})
		}
	}
	for i, n := range counts {
		if n > 0 {
			h := 6 + 18*float64(n)/float64(most)
			l.Steps = append(l.Steps, lineStep{float64(i) * 100 / lineSteps, h, n, l.From.Add(span * time.Duration(i) / lineSteps)})
		}
	}
	return l
}

// diffFragment compares two points.
func (s *Site) diffFragment() *page {
	return &page{path: "/groups/{group}/diff", file: "diff.html", nav: "points", role: RoleOperator, fragment: true,
		long: func(ctx context.Context, v *visit, report func(api.Progress)) (any, error) {
			q := v.http.URL.Query()
			if q.Get("from") == "" || q.Get("volume") == "" {
				return nil, fmt.Errorf("%w: give the volume and the point to start from", api.ErrInvalid)
			}
			d, err := v.site.opt.Source.Diff(ctx, q.Get("volume"), q.Get("from"), q.Get("to"), diffFilesMax, report)
			return diffView{d, barOfBytes(d.Classes), q.Get("from"), q.Get("to")}, err
		}}
}

// diffView is the difference between two points.
type diffView struct {
	api.SnapshotDiff
	Shares   []barPart
	FromName string
	ToName   string // empty for the current state
}

func barOfBytes(classes []api.ClassBytes) []barPart {
	var chunks []api.ChunkCount
	for _, c := range classes {
		chunks = append(chunks, api.ChunkCount{Class: c.Class, Bytes: uint64(max(c.Bytes, 0))})
	}
	return barOf(chunks)
}
