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
	diffFilesMax = 500
)

// pointsView is the live content of the page of a group's recovery points.
type pointsView struct {
	Group    api.Group
	Problem  *api.Problem // why there is no list
	Outage   *api.Outage
	Line     timeline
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
		p.Rows, p.Older, err = v.site.pageOf(ctx, g, 0)
		return p, err
	})
	if err != nil {
		view.Problem = api.ProblemOf(err)
	}

	view.Line, view.Rows, view.Older = v.timeline(ctx, g, nil), points.Rows, points.Older
	view.Line.pointPages = "/groups/" + groupRef(g) + "/points/"
	if view.Older == 0 { // the cluster also counts the incomplete points of a first copy, which are not listed
		view.Line.All = len(view.Rows)
	}

	clones, _ := cachedCall(v, "clones", pointsEvery, func() ([]api.Clone, error) { return v.site.opt.Source.Clones(ctx) })
	for _, c := range clones {
		if c.Group == g.Name || c.Group == g.ID {
			view.Clones = append(view.Clones, c)
		}
	}

	return []part{{"timeline", "pointsummary", view}, {"points", "pointlist", view}, {"clones", "clonelist", view}}
}

// pageOf returns the newest points numbered below before (0 for no bound), and the number at which
// the next page starts.
func (s *Site) pageOf(ctx context.Context, g api.Group, before uint64) (rows []api.Snapshot, older uint64, err error) {
	rows, more, err := s.opt.Source.SnapshotsBefore(ctx, g.ID, before, pointsShown)
	if more {
		older = rows[len(rows)-1].Number
	}
	return rows, older, err
}

// olderFragment returns the fragment with the next rows of the list of points.
func (s *Site) olderFragment() *page {
	return &page{
		path:     "/groups/{group}/older",
		file:     "older.html",
		nav:      "points",
		role:     RoleViewer,
		fragment: true,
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
		},
	}
}

// diffFragment compares two points.
func (s *Site) diffFragment() *page {
	return &page{
		path:     "/groups/{group}/diff",
		file:     "diff.html",
		nav:      "points",
		role:     RoleOperator,
		fragment: true,
		long: func(ctx context.Context, v *visit, report func(api.Progress)) (any, error) {
			q := v.http.URL.Query()
			if q.Get("from") == "" || q.Get("volume") == "" {
				return nil, fmt.Errorf("%w: give the volume and the point to start from", api.ErrInvalid)
			}
			d, err := v.site.opt.Source.Diff(ctx, q.Get("volume"), q.Get("from"), q.Get("to"), diffFilesMax, report)
			return diffView{d, barOfBytes(d.Classes), q.Get("from"), q.Get("to")}, err
		},
	}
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
