package web

import (
	"context"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	outlineEvery  = 10 * time.Second
	changesBudget = 300 * time.Millisecond // after this time, the remaining bars wait for the next update
	changesKept   = 10000
)

// machineTimeline has a bar for each of some consecutive recovery points, and the landmarks of the machine's whole history.
type machineTimeline struct {
	Bars      []pointBar // oldest first
	From, To  time.Time
	Shares    []barPart // of all bars together
	Largest   uint64
	Older     uint64 // the number before which there are more points, or 0
	Paged     bool
	Before    uint64     // selects these bars again, so that they stay in place when one is selected
	Landmarks []landmark // newest first
	Loading   bool
	Problem   *api.Problem
}

// pointBar is a recovery point in the timeline.
type pointBar struct {
	api.Snapshot
	Known    bool // its changes have been fetched
	Changed  uint64
	Shares   []barPart
	Height   float64 // from 0 to 1
	Marks    []landmark
	Selected bool
}

// landmark is a snapshot, a passed drill or a ransomware alert.
type landmark struct {
	Kind, Text string
	At         time.Time
	Point      api.Point // zero if no point is that old
}

func (v *visit) timeline(ctx context.Context, m machineDetail) machineTimeline {
	if v.status.Outage.Unreached() {
		return machineTimeline{Problem: api.ProblemOf(outageError(v.status.Outage))}
	}
	if !v.streams() { // an outage may not have been detected yet, and the stream supplies what is missing
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, outagePatience)
		defer cancel()
	}
	before, _ := strconv.ParseUint(v.query("before"), 10, 64) // 0 selects the newest points
	if before == 0 && m.Point != nil {
		before = m.Point.Number + pointsShown/2
	}
	list, err := cachedCall(v, "points", pointsEvery, func() (p pointsView, err error) {
		p.Rows, p.Older, err = v.site.pageOf(ctx, api.Group{ID: m.GroupID}, before)
		return p, err
	})
	if err != nil {
		return machineTimeline{Loading: ctx.Err() != nil, Problem: api.ProblemOf(err)}
	}
	out := machineTimeline{Older: list.Older, Paged: before != 0, Landmarks: v.landmarks(ctx, m, list.Rows)}
	var all []api.ChunkCount
	began := time.Now()
	for _, p := range list.Rows {
		chunks, known := v.site.changes.get(p.Point)
		if !known && time.Since(began) < changesBudget {
			chunks, known = v.site.fetchChanges(ctx, m.GroupID, p.Point)
		}
		bar := pointBar{Snapshot: p, Known: known, Shares: barOf(chunks), Selected: m.Point != nil && samePoint(m.Point.Point, p.Point)}
		for _, share := range bar.Shares {
			bar.Changed += share.Bytes
		}
		for _, l := range out.Landmarks {
			if samePoint(l.Point, p.Point) {
				bar.Marks = append(bar.Marks, l)
			}
		}
		all = append(all, chunks...)
		out.Bars, out.Largest = append(out.Bars, bar), max(out.Largest, bar.Changed)
		out.From, out.To, out.Before = p.Time, list.Rows[0].Time, list.Rows[0].Number+1
	}
	slices.Reverse(out.Bars)
	for i, bar := range out.Bars { // on a linear scale, the first copy would flatten all other bars
		out.Bars[i].Height = max(math.Sqrt(float64(bar.Changed)/float64(max(out.Largest, 1))), 0.03)
	}
	out.Shares = barOf(all)
	return out
}

func samePoint(a, b api.Point) bool { return a.Timeline == b.Timeline && a.End == b.End }

// landmarks lists a machine's landmarks. Those of a query that fails are left out until it is repeated.
func (v *visit) landmarks(ctx context.Context, m machineDetail, shown []api.Snapshot) (out []landmark) {
	src := v.site.opt.Source
	outline, _ := cachedCall(v, "outline", outlineEvery, func() (api.PointOutline, error) { return src.PointOutline(ctx, m.GroupID) })
	points := slices.Concat(shown, outline.Points)
	slices.SortStableFunc(points, func(a, b api.Snapshot) int { return b.Time.Compare(a.Time) })
	add := func(l landmark) {
		if !slices.ContainsFunc(out, func(o landmark) bool { return o.Kind == l.Kind && samePoint(o.Point, l.Point) }) {
			out = append(out, l)
		}
	}
	for _, p := range points {
		if p.Name != "" {
			add(landmark{"snapshot", "Snapshot " + p.Name, p.Time, p.Point})
		}
	}
	_, drilled := api.PlanOf(v.status.Plans, m.GroupID)
	if p := drilled.Passed; !p.Time.IsZero() {
		add(landmark{"drill", "Passed a drill", p.Time, p})
	}
	for _, p := range v.passedPoints(ctx, m) {
		if slices.ContainsFunc(points, func(kept api.Snapshot) bool { return samePoint(kept.Point, p) }) {
			add(landmark{"drill", "Passed a drill", p.Time, p})
		}
	}
	alerts, _ := cachedCall(v, "alerts", pointsEvery, func() (api.Alerts, error) { return src.Alerts(), nil })
	for _, a := range alerts.Items {
		if a.Rule != api.RuleScrambled || a.Group == "" || !m.Own.Called(a.Group) {
			continue
		}
		l := landmark{Kind: "alert", Text: "Ransomware alert", At: a.Since}
		if i := slices.IndexFunc(points, func(p api.Snapshot) bool { return !p.Time.After(a.Since) }); i >= 0 {
			l.Point = points[i].Point
		}
		add(l)
	}
	slices.SortStableFunc(out, func(a, b landmark) int { return b.At.Compare(a.At) })
	return out
}

// passedPoints returns the points from which a machine has passed a drill. Retention may have removed them since.
func (v *visit) passedPoints(ctx context.Context, m machineDetail) (out []api.Point) {
	if m.Plan == "" {
		return nil
	}
	runs, _ := cachedCall(v, "drills", outlineEvery, func() ([]api.Run, error) { return v.site.opt.Source.Runs(ctx, m.Plan) })
	for _, r := range runs {
		for _, x := range r.Machines {
			if r.Kind == api.RunDrill && x.GroupID == m.GroupID && x.Result == api.ResultPassed {
				out = append(out, x.Point)
			}
		}
	}
	return out
}

// fetchChanges asks the cluster for the changes of a point, which lists of points leave out.
func (s *Site) fetchChanges(ctx context.Context, groupID string, p api.Point) (chunks []api.ChunkCount, ok bool) {
	full, err := s.opt.Source.Snapshot(ctx, groupID, strconv.FormatUint(p.End, 10))
	if err != nil || !samePoint(full.Point, p) {
		return nil, false
	}
	for _, volume := range full.Volumes {
		chunks = append(chunks, volume.Chunks...)
	}
	s.changes.put(p, chunks)
	return chunks, true
}

// changeCache keeps the changes of recovery points for all viewers, so that they cross the link once. Its zero value is empty.
type changeCache struct {
	mu      sync.Mutex
	byPoint map[api.Point][]api.ChunkCount
}

func (c *changeCache) get(p api.Point) ([]api.ChunkCount, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	chunks, ok := c.byPoint[p]
	return chunks, ok
}

func (c *changeCache) put(p api.Point, chunks []api.ChunkCount) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byPoint == nil || len(c.byPoint) >= changesKept {
		c.byPoint = map[api.Point][]api.ChunkCount{}
	}
	c.byPoint[p] = chunks
}
