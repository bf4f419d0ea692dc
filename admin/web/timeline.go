package web

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	gapsEvery      = 30 * time.Second
	gapPage        = 200 // points in one query
	landmarksShown = 6   // the others are folded away
	barHeightMax   = 80  // pixels
)

// period is a length of the timeline that a user can choose. The length 0 stands for the whole
// history.
type period struct {
	Name   string
	length time.Duration
}

var periods = []period{{"Hour", time.Hour}, {"Day", day}, {"Week", 7 * day}, {"Month", 31 * day}, {"All", 0}}

// timeline shows the recovery points of a machine or a group on a time axis. The query parameters
// period and until choose the section.
type timeline struct {
	All, Named     int
	Oldest, Newest time.Time

	From, To  time.Time
	Ticks     []tick
	Bars      []pointBar // oldest first
	Width     float64    // of a slot, in percent
	Largest   uint64
	Sampled   bool       // the bars represent more points than were read
	Landmarks []landmark // of the whole history, newest first
	Folded    []landmark

	Periods, Moves []timelineLink

	Loading bool
	Problem *api.Problem

	section    url.Values // the parameters that show this section again
	pointPages string     // the prefix of the links to points; if empty, they select the point on the same page
}

// timelineLink leads to another section or point.
type timelineLink struct {
	ID, Text, Path string
	Current        bool
}

// pointBar represents the recovery points in one slot of the axis.
type pointBar struct {
	api.Snapshot         // the newest of them
	X, Height    float64 // in percent and in pixels
	Sent         uint64  // the most of any of them
	Marks        []landmark
	Trouble      bool
	Selected     bool
}

// Link returns the address that selects a point, and leaves the bars in place.
func (t timeline) Link(p api.Point) string {
	if t.pointPages != "" {
		return t.pointPages + p.ExactLabel()
	}
	return timelinePath(t.section, "point", p.ExactLabel())
}

// timelinePath returns the address of this page with the parameters q, of which one is replaced.
func timelinePath(q url.Values, name, value string) string {
	q = maps.Clone(q)
	q.Set(name, value)
	maps.DeleteFunc(q, func(_ string, values []string) bool { return values[0] == "" })
	return "?" + q.Encode() + "#timeline"
}

func (v *visit) timeline(ctx context.Context, g api.Group, selected *api.Snapshot) timeline {
	if v.status.Outage.Unreached() {
		return timeline{Problem: api.ProblemOf(outageError(v.status.Outage))}
	}

	if !v.streams() { // an outage may not have been detected yet, and the stream supplies what is missing
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, outagePatience)
		defer cancel()
	}

	outline, err := cachedCall(v, "outline", pointsEvery, func() (api.PointOutline, error) { return v.site.opt.Source.PointOutline(ctx, g.ID) })
	if err != nil {
		return timeline{Loading: ctx.Err() != nil, Problem: api.ProblemOf(err)}
	}

	points := slices.DeleteFunc(slices.Clone(outline.Points), func(p api.Snapshot) bool { return p.Time.IsZero() })
	if len(points) == 0 {
		return timeline{}
	}

	out := timeline{All: outline.All, Named: outline.Named}
	axis := out.chooseSection(v, points, selected)
	if out.Sampled = outline.All > len(points) && len(points) > slotsMax; out.Sampled {
		more, err := cachedCall(v, "gaps", gapsEvery, func() ([]api.Snapshot, error) { return v.site.fillGaps(ctx, g.ID, points, axis, selected) })
		if err != nil {
			return timeline{Loading: ctx.Err() != nil, Problem: api.ProblemOf(err)}
		}
		points = append(points, more...)
	}

	slices.SortStableFunc(points, func(a, b api.Snapshot) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Number, a.Number)) })
	points = slices.CompactFunc(points, func(a, b api.Snapshot) bool { return samePoint(a.Point, b.Point) })
	marks := v.landmarks(ctx, g, points)
	n := min(len(marks), landmarksShown)
	out.Landmarks, out.Folded = marks[:n], marks[n:]
	out.draw(axis, points, marks, selected)
	out.linkNeighbours(points, selected)
	return out
}

// chooseSection returns the axis that the request asks for, and sets the links to other sections. A
// selected point is always on it.
func (t *timeline) chooseSection(v *visit, points []api.Snapshot, selected *api.Snapshot) timeAxis {
	byTime := func(a, b api.Snapshot) int { return a.Time.Compare(b.Time) } // a provider's clock may have gone back
	oldest, newest := slices.MinFunc(points, byTime).Time, slices.MaxFunc(points, byTime).Time
	t.Oldest, t.Newest, t.section = oldest, newest, url.Values{}

	name, end := v.requestedSection(points)
	var length time.Duration
	for _, p := range periods {
		current := p.Name == name
		if current {
			length = p.length
		}
		if current || p.length < newest.Sub(oldest) {
			path := timelinePath(url.Values{"point": {v.query("point")}, "until": {end}}, "period", p.Name)
			t.Periods = append(t.Periods, timelineLink{"period-" + p.Name, p.Name, path, current})
		}
	}

	if length == 0 {
		return axisOf(oldest, newest)
	}

	until := newest
	if seconds, err := strconv.ParseInt(end, 10, 64); err == nil {
		until = time.Unix(min(max(seconds, oldest.Unix()), newest.Unix()), 0)
	}
	if selected != nil && !axisOf(until.Add(-length), until).contains(selected.Time) {
		until = selected.Time.Add(min(length/2, newest.Sub(selected.Time)))
	}

	axis := axisOf(until.Add(-length), until)
	t.section = url.Values{"period": {name}, "until": {fmt.Sprint(until.Unix())}}
	if oldest.Before(axis.from) {
		t.addMove("earlier", "‹ Earlier", timelinePath(t.section, "until", fmt.Sprint(until.Add(-length).Unix())))
	}
	if !axis.contains(newest) {
		t.addMove("later", "Later ›", timelinePath(t.section, "until", fmt.Sprint(until.Add(length).Unix())))
	}
	return axis
}

// requestedSection returns the parameters period and until. Addresses of release 0.4.0 have the
// number of a later point instead.
func (v *visit) requestedSection(points []api.Snapshot) (name, until string) {
	before, _ := strconv.ParseUint(v.query("before"), 10, 64) // 0 matches no point
	if i := slices.IndexFunc(points, func(p api.Snapshot) bool { return p.Number < before }); i >= 0 {
		return "Hour", fmt.Sprint(points[i].Time.Unix())
	}
	return cmp.Or(v.query("period"), "All"), v.query("until")
}

func (t *timeline) addMove(id, text, path string) {
	t.Moves = append(t.Moves, timelineLink{ID: id, Text: text, Path: path})
}

// fillGaps reads the points that a sample leaves out wherever a slot would wrongly appear empty,
// and around the selected point. The sample is spread evenly by count, so it lacks most of the old
// points, which retention has thinned out.
func (s *Site) fillGaps(ctx context.Context, groupID string, sample []api.Snapshot, axis timeAxis, selected *api.Snapshot) (out []api.Snapshot, err error) {
	before := sample[0].Number
	for i, older := range sample[1:] {
		newer := sample[i]
		hidesSlot := newer.Time.Truncate(axis.slot).Sub(older.Time.Truncate(axis.slot)) > axis.slot && newer.Time.After(axis.from) && older.Time.Before(axis.to)
		if !hidesSlot && (selected == nil || selected.Number > newer.Number || selected.Number < older.Number) {
			continue
		}
		for before = min(before, newer.Number); before > older.Number; before = out[len(out)-1].Number {
			list, more, err := s.opt.Source.SnapshotsBefore(ctx, groupID, before, gapPage)
			if out = append(out, list...); err != nil || !more || len(list) == 0 {
				return out, err
			}
		}
	}

	return out, nil
}

// draw sets the axis and the bars. The points are sorted newest first.
func (t *timeline) draw(axis timeAxis, points []api.Snapshot, marks []landmark, selected *api.Snapshot) {
	t.From, t.To, t.Ticks, t.Width = axis.from, axis.to, axis.ticks(), axis.percent(axis.from.Add(axis.slot))

	for _, p := range slices.Backward(points) {
		if !axis.contains(p.Time) {
			continue
		}
		if x := axis.percent(p.Time.Truncate(axis.slot)); len(t.Bars) == 0 || x > t.Bars[len(t.Bars)-1].X {
			t.Bars = append(t.Bars, pointBar{X: x})
		}

		bar := &t.Bars[len(t.Bars)-1]
		bar.Snapshot, bar.Sent, t.Largest = p, max(bar.Sent, p.PackBytes), max(t.Largest, p.PackBytes)
		bar.Trouble = bar.Trouble || p.Lost || p.Stalled || p.Damaged || p.Suspect
		bar.Selected = bar.Selected || selected != nil && samePoint(selected.Point, p.Point)

		for _, l := range marks {
			if samePoint(l.Point, p.Point) && !slices.ContainsFunc(bar.Marks, func(o landmark) bool { return o.Kind == l.Kind }) {
				bar.Marks = append(bar.Marks, l)
			}
		}
	}

	for i, bar := range t.Bars { // on a linear scale, the first copy would flatten all other bars
		t.Bars[i].Height = math.Round(barHeightMax * max(math.Sqrt(float64(bar.Sent)/float64(max(t.Largest, 1))), 0.1))
	}
}

// linkNeighbours adds the links that step through the points, of which several may share a bar.
func (t *timeline) linkNeighbours(points []api.Snapshot, selected *api.Snapshot) {
	i := slices.IndexFunc(points, func(p api.Snapshot) bool { return selected != nil && samePoint(p.Point, selected.Point) })
	if i >= 0 && i+1 < len(points) {
		t.addMove("previous", "Previous point", t.Link(points[i+1].Point))
	}
	if i > 0 {
		t.addMove("next", "Next point", t.Link(points[i-1].Point))
	}
}

// Caption names the part of the history that the axis covers.
func (t timeline) Caption() string {
	from, to := t.From, t.To
	if t.Oldest.After(from) {
		from = t.Oldest
	}
	if t.Newest.Before(to) {
		to = t.Newest
	}
	return momentText(from) + " to " + momentText(to)
}

// HasTrouble reports whether a bar is red.
func (t timeline) HasTrouble() bool {
	return slices.ContainsFunc(t.Bars, func(b pointBar) bool { return b.Trouble })
}
