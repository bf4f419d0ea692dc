package web

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

const (
	gapPage        = 200 // points in one query
	landmarksShown = 6   // the others are folded away
	zoomFactor     = 60  // how much finer the steps become at most when a bar is selected
	zoomedSteps    = 80
)

// timeline is the chart of the restore page. It shows the changes in the journal, and the stored
// points where the journal has none. It spans the whole history, unless the query parameters step
// and around choose a section.
type timeline struct {
	journalChart
	Landmarks []landmark // of the whole history, newest first
	Folded    []landmark
	Links     []timelineLink
	Zooms     bool // selecting a bar also zooms in

	HasJournal, HasStored, HasTrouble bool

	Loading        bool
	Problem        *api.Problem
	JournalProblem *api.Problem

	axis   timeAxis
	volume string // the links keep it
}

// timelineLink leads to another section.
type timelineLink struct{ ID, Text, Path string }

// Link returns the address that selects the point of a landmark.
func (t timeline) Link(l landmark) string {
	return t.address(pointQuery(l.Point.ExactLabel(), l.Point.Time), 0, time.Time{})
}

// address returns the address of this page for a point and a section. The step 0 stands for the
// whole history.
func (t timeline) address(query url.Values, step time.Duration, around time.Time) string {
	if t.volume != "" {
		query.Set("volume", t.volume)
	}
	if step > 0 {
		query.Set("step", fmt.Sprint(int64(step/time.Second)))
		query.Set("around", fmt.Sprint(around.Unix()))
	}
	return "?" + query.Encode()
}

// timeline returns the chart of a group. selected may be nil.
func (v *visit) timeline(ctx context.Context, g api.Group, selected *pointChoice) timeline {
	if v.status.Outage.Unreached() {
		return timeline{} // the page's frame reports the outage
	}

	// An outage may not have been detected yet, and the stream supplies what is missing.
	if !v.streams() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, outagePatience)
		defer cancel()
	}

	line, err := cachedCall(v, "timeline", journalEvery, func() (timeline, error) { return v.drawTimeline(ctx, g, selected) })
	if err != nil {
		return timeline{Loading: ctx.Err() != nil, Problem: api.ProblemOf(err)}
	}
	return line
}

func (v *visit) drawTimeline(ctx context.Context, g api.Group, selected *pointChoice) (timeline, error) {
	outline, err := v.site.opt.Source.PointOutline(ctx, g.ID)
	if err != nil {
		return timeline{}, err
	}

	points := slices.DeleteFunc(slices.Clone(outline.Points), func(p api.Snapshot) bool { return p.Time.IsZero() })
	if len(points) == 0 {
		return timeline{}, nil
	}

	line := timeline{volume: v.query("volume"), HasJournal: hasJournal(g)}
	line.chooseSection(v, g, points, selected)

	sampled := outline.All > len(points) && len(points) > slotsMax
	if sampled {
		more, err := v.site.fillGaps(ctx, g.ID, points, line.axis)
		if err != nil {
			return timeline{}, err
		}
		points = append(points, more...)
	}

	slices.SortStableFunc(points, func(a, b api.Snapshot) int { return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.Number, a.Number)) })
	points = slices.CompactFunc(points, func(a, b api.Snapshot) bool { return samePoint(a.Point, b.Point) })

	// The stored points are worth showing even if the journal cannot be read.
	slots := line.slotsOf(points)
	if line.HasJournal {
		if err := v.readJournal(ctx, g, line.axis, slots); err != nil {
			line.JournalProblem = api.ProblemOf(err)
		}
	}

	marks := v.landmarks(ctx, g, points)
	shown := min(len(marks), landmarksShown)
	line.Landmarks = marks[:shown]
	line.Folded = marks[shown:]

	line.draw(slots, marks, selected)
	line.linkBars(slots, sampled, v.status.Now)
	return line, nil
}

// chooseSection sets the axis that the request asks for, and the links to other sections.
func (t *timeline) chooseSection(v *visit, g api.Group, points []api.Snapshot, selected *pointChoice) {
	byTime := func(a, b api.Snapshot) int { return a.Time.Compare(b.Time) } // a provider's clock may have gone back
	oldest := slices.MinFunc(points, byTime).Time
	newest := slices.MaxFunc(points, byTime).Time
	if hasJournal(g) && g.Kept.JournalSince.Before(oldest) {
		oldest = g.Kept.JournalSince
	}

	t.axis = axisOf(oldest, newest)
	step, center := v.requestedSection()
	if step == 0 || step >= t.axis.slot {
		return
	}

	t.axis = journalZoom{step, zoomedSteps}.axis(center, newest)
	link := func(id, text string, step, shift time.Duration) {
		query := url.Values{}
		if selected != nil && !selected.Newest {
			query = selected.query()
		}
		t.Links = append(t.Links, timelineLink{id, text, t.address(query, step, t.axis.middle().Add(shift))})
	}

	if oldest.Before(t.axis.from) {
		link("earlier", "‹ Earlier", step, -step*zoomedSteps)
	}
	if !newest.Before(t.axis.to) {
		link("later", "Later ›", step, step*zoomedSteps)
	}
	link("whole", "Whole history", 0, 0)
}

// requestedSection returns the parameters step and around, or zeroes.
func (v *visit) requestedSection() (step time.Duration, center time.Time) {
	if seconds, err := strconv.ParseUint(v.query("step"), 10, 32); err == nil {
		step = time.Duration(seconds) * time.Second
	}
	if seconds, err := strconv.ParseUint(v.query("around"), 10, 32); err == nil {
		center = time.Unix(int64(seconds), 0)
	}
	return step, center
}

// fillGaps reads the points that a sample leaves out wherever a slot would wrongly appear empty.
// The sample is spread evenly by count, so it lacks most of the old points, which retention has
// thinned out.
func (s *Site) fillGaps(ctx context.Context, groupID string, sample []api.Snapshot, axis timeAxis) ([]api.Snapshot, error) {
	var found []api.Snapshot
	before := sample[0].Number
	for i, older := range sample[1:] {
		newer := sample[i]
		skipsSlot := newer.Time.Truncate(axis.slot).Sub(older.Time.Truncate(axis.slot)) > axis.slot
		onAxis := newer.Time.After(axis.from) && older.Time.Before(axis.to)
		if !skipsSlot || !onAxis {
			continue
		}

		for before = min(before, newer.Number); before > older.Number; before = found[len(found)-1].Number {
			list, more, err := s.opt.Source.SnapshotsBefore(ctx, groupID, before, gapPage)
			found = append(found, list...)
			if err != nil || !more || len(list) == 0 {
				return found, err
			}
		}
	}

	return found, nil
}

// slot is what is known about one step of the axis.
type slot struct {
	points    []api.Snapshot // the stored ones, newest first
	activity  api.JournalStep
	inJournal bool
}

// slotsOf distributes points, which are sorted newest first, over the axis.
func (t *timeline) slotsOf(points []api.Snapshot) []slot {
	slots := make([]slot, t.axis.index(t.axis.to))
	for _, p := range points {
		if t.axis.contains(p.Time) {
			s := &slots[t.axis.index(p.Time)]
			s.points = append(s.points, p)
		}
	}
	return slots
}

// readJournal adds the journal's activity to the slots that it reaches.
func (v *visit) readJournal(ctx context.Context, g api.Group, axis timeAxis, slots []slot) error {
	steps, err := v.site.opt.Source.JournalActivity(ctx, g.ID, axis.from, axis.slot, len(slots))
	if err != nil {
		return err
	}

	for i, step := range steps[:min(len(steps), len(slots))] {
		slots[i].activity = step
		slots[i].inJournal = axis.start(i + 1).After(g.Kept.JournalSince)
	}
	return nil
}

// sentOnly returns the size of the largest stored point, if the journal has no figures for the slot.
func (s slot) sentOnly() (bytes uint64, ok bool) {
	if len(s.points) == 0 || changedIn(s.activity)+s.activity.Changed[classes.Zero] > 0 {
		return 0, false
	}
	return slices.MaxFunc(s.points, func(a, b api.Snapshot) int { return cmp.Compare(a.PackBytes, b.PackBytes) }).PackBytes, true
}

// draw sets a bar for each slot.
func (t *timeline) draw(slots []slot, marks []landmark, selected *pointChoice) {
	t.journalChart = emptyChart(t.axis)
	for _, s := range slots {
		sent, _ := s.sentOnly()
		t.Largest = max(t.Largest, changedIn(s.activity), sent)
	}

	for i, s := range slots {
		s.activity.Covered = s.activity.Covered || !t.HasJournal // without a journal, nothing is shaded
		bar := t.addBar(t.axis, i, s.activity)
		bar.Selected = selected != nil && t.axis.contains(selected.At) && t.axis.index(selected.At) == i

		if sent, ok := s.sentOnly(); ok {
			height := t.heightOf(sent)
			bar.Parts = []journalPart{{"stored", journalHeight - height, height}}
			bar.Label += ". Stored point: " + humanize.IBytes(sent)
			t.HasStored = true
		}

		if slices.ContainsFunc(s.points, func(p api.Snapshot) bool { return p.Lost || p.Stalled || p.Damaged || p.Suspect }) {
			bar.Trouble = true
			bar.Label += ". Damaged or suspect"
			t.HasTrouble = true
		}
	}

	for _, mark := range marks {
		if !t.axis.contains(mark.At) {
			continue
		}

		bar := &t.Bars[t.axis.index(mark.At)]
		if !slices.ContainsFunc(bar.Marks, func(other landmark) bool { return other.Kind == mark.Kind }) {
			bar.Marks = append(bar.Marks, mark)
			bar.Label += ". " + mark.Text
		}
	}
}

// linkBars makes each bar select its last point, and zoom in if it may have others.
func (t *timeline) linkBars(slots []slot, sampled bool, now time.Time) {
	for i, s := range slots {
		var query url.Values
		switch end := t.axis.start(i + 1).Add(-1); {
		case s.inJournal && end.After(now):
			query = pointQuery("", now)
		case s.inJournal:
			query = pointQuery("", end)
		case len(s.points) > 0:
			query = pointQuery(s.points[0].Point.ExactLabel(), s.points[0].Time)
		default:
			continue
		}

		hasOthers := s.inJournal || sampled || len(s.points) > 1
		if hasOthers && t.axis.slot > time.Second {
			t.Bars[i].Path = t.address(query, roundStep(t.axis.slot/zoomFactor), t.axis.start(i).Add(t.axis.slot/2))
			t.Zooms = true
		} else {
			t.Bars[i].Path = t.address(query, t.axis.slot, t.axis.middle())
		}
	}
}
