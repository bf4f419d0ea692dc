package web

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const drillsEvery = 10 * time.Second

// landmark is a snapshot, a passed drill or a ransomware alert.
type landmark struct {
	Kind, Text string
	At         time.Time
	Point      api.Point // with its time; zero if no point is that old
}

// Symbol marks the landmark in the timeline.
func (l landmark) Symbol() string {
	return map[string]string{"snapshot": "◆", "drill": "✓", "alert": "▲"}[l.Kind]
}

func timedPoint(p api.Snapshot) api.Point {
	p.Point.Time = p.Time
	return p.Point
}

func samePoint(a, b api.Point) bool { return a.Timeline == b.Timeline && a.End == b.End }

// landmarks lists the landmarks among a group's points, newest first. Those of a query that fails
// are left out until it is repeated.
func (v *visit) landmarks(ctx context.Context, g api.Group, points []api.Snapshot) (out []landmark) {
	add := func(l landmark) {
		if !slices.ContainsFunc(out, func(o landmark) bool { return o.Kind == l.Kind && samePoint(o.Point, l.Point) }) {
			out = append(out, l)
		}
	}

	for _, p := range points {
		if p.Name != "" {
			add(landmark{"snapshot", "Snapshot " + p.Name, p.Time, timedPoint(p)})
		}
	}

	plan, drilled := api.PlanOf(v.status.Plans, g.ID)
	if p := drilled.Passed; !p.Time.IsZero() {
		add(landmark{"drill", "Passed a drill", p.Time, p})
	}

	for _, p := range v.passedPoints(ctx, plan, g.ID) {
		if slices.ContainsFunc(points, func(kept api.Snapshot) bool { return samePoint(kept.Point, p) }) {
			add(landmark{"drill", "Passed a drill", p.Time, p})
		}
	}

	alerts, _ := cachedCall(v, "alerts", pointsEvery, func() (api.Alerts, error) { return v.site.opt.Source.Alerts(), nil })
	for _, a := range alerts.Items {
		if a.Rule != api.RuleScrambled || a.Group == "" || !g.Called(a.Group) {
			continue
		}
		l := landmark{Kind: "alert", Text: "Ransomware alert", At: a.Since}
		if i := slices.IndexFunc(points, func(p api.Snapshot) bool { return !p.Time.After(a.Since) }); i >= 0 {
			l.Point = timedPoint(points[i])
		}
		add(l)
	}

	slices.SortStableFunc(out, func(a, b landmark) int { return b.At.Compare(a.At) })
	return out
}

// passedPoints returns the points from which a machine has passed a drill. Retention may have
// removed them since.
func (v *visit) passedPoints(ctx context.Context, plan, groupID string) (out []api.Point) {
	if plan == "" {
		return nil
	}

	runs, _ := cachedCall(v, "drills", drillsEvery, func() ([]api.Run, error) { return v.site.opt.Source.Runs(ctx, plan) })
	for _, r := range runs {
		for _, x := range r.Machines {
			if r.Kind == api.RunDrill && x.GroupID == groupID && x.Result == api.ResultPassed {
				out = append(out, x.Point)
			}
		}
	}

	return out
}
