package web

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/admin/pointtime"
)

const (
	journalEvery  = 10 * time.Second
	journalHeight = 106 // pixels of the chart's ground
)

// journalZoom is one scale of the journal's chart.
type journalZoom struct {
	step  time.Duration
	steps int
}

// journalZooms lists the scales, coarsest first. Selecting a bar leads to the next one, and in the
// last one selects the second.
var journalZooms = []journalZoom{{15 * time.Minute, 96}, {15 * time.Second, 80}, {time.Second, 60}}

// axis returns the period with center in its middle, or else the latest one.
func (z journalZoom) axis(center, now time.Time) timeAxis {
	length := z.step * time.Duration(z.steps)
	to := now.Truncate(z.step).Add(z.step)
	centered := center.Add(length / 2).Truncate(z.step)
	if !center.IsZero() && centered.Before(to) {
		to = centered
	}
	return timeAxis{to.Add(-length), to, z.step}
}

// journalChart shows the changed bytes of each class. The query parameters zoom and around choose
// the period.
type journalChart struct {
	From, To  time.Time
	Ticks     []tick
	Bars      []journalBar
	Width     float64 // of a bar, in percent
	Largest   uint64
	HasGaps   bool
	InSeconds bool
	Links     []timelineLink
	Problem   *api.Problem
}

// journalBar is one step of the chart.
type journalBar struct {
	ID, Path, Label string
	X               float64 // percent
	Parts           []journalPart
	Gap, Selected   bool
}

// journalPart is the share of one class in a bar, in pixels.
type journalPart struct {
	Class     string
	Y, Height float64
}

func journalPath(zoom int, around time.Time) string {
	q := url.Values{"zoom": {strconv.Itoa(zoom)}, "around": {strconv.FormatInt(around.Unix(), 10)}}
	return "?" + q.Encode() + "#h-journal"
}

// journalSection returns the scale and the middle of the period that the request asks for. A picked
// time is shown by the second.
func (v *visit) journalSection() (zoom int, center time.Time) {
	if picked, err := time.Parse(time.RFC3339, v.query("time")); err == nil {
		zoom, center = len(journalZooms)-1, picked
	}
	if n, err := strconv.Atoi(v.query("zoom")); err == nil {
		zoom = min(max(n, 0), len(journalZooms)-1)
	}
	if seconds, err := strconv.ParseUint(v.query("around"), 10, 32); err == nil {
		center = time.Unix(int64(seconds), 0)
	}
	return zoom, center
}

func hasJournal(g api.Group) bool { return g.Kept != nil && !g.Kept.JournalSince.IsZero() }

// journalChart returns nil if the group has no journal, or if the cluster cannot be asked.
func (v *visit) journalChart(ctx context.Context, g api.Group) *journalChart {
	if !hasJournal(g) || v.status.Outage.Unreached() {
		return nil
	}

	if !v.streams() { // as in timeline
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, outagePatience)
		defer cancel()
	}

	chart, err := cachedCall(v, "journal", journalEvery, func() (*journalChart, error) { return v.drawJournal(ctx, g) })
	switch {
	case err != nil && ctx.Err() != nil:
		return nil
	case err != nil:
		return &journalChart{Problem: api.ProblemOf(err)}
	}

	return chart
}

func (v *visit) drawJournal(ctx context.Context, g api.Group) (*journalChart, error) {
	zoom, center := v.journalSection()
	scale := journalZooms[zoom]
	axis := scale.axis(center, v.status.Now)
	steps, err := v.site.opt.Source.JournalActivity(ctx, g.ID, axis.from, scale.step, scale.steps)
	if err != nil {
		return nil, err
	}

	c := journalChartOf(axis, steps)
	c.InSeconds = zoom == len(journalZooms)-1

	picked, _ := time.Parse(time.RFC3339, v.query("time")) // the zero time selects no bar
	for i := range c.Bars {
		bar := &c.Bars[i]
		start := axis.from.Add(time.Duration(i) * axis.slot)
		bar.Selected = picked.Truncate(axis.slot).Equal(start)
		bar.Path = journalPath(zoom+1, start.Add(axis.slot/2))
		if c.InSeconds { // as in a typed time, a second includes all its points
			end := start.Add(time.Second - 1).Local().Format(time.RFC3339Nano)
			bar.Path = "?" + url.Values{"time": {end}, "around": {fmt.Sprint(axis.middle().Unix())}}.Encode() + "#h-journal"
		}
	}

	c.link(zoom, axis, g.Kept.JournalSince, v.status.Now)
	return &c, nil
}

// journalChartOf returns a chart without links. It has a bar for each step.
func journalChartOf(axis timeAxis, steps []api.JournalStep) journalChart {
	c := journalChart{From: axis.from, To: axis.to, Ticks: axis.ticks(), Width: axis.percent(axis.from.Add(axis.slot))}
	for _, step := range steps {
		c.Largest = max(c.Largest, changedIn(step))
	}

	for i, step := range steps {
		start := axis.from.Add(time.Duration(i) * axis.slot)
		bar := c.bar(start, step)
		bar.X = axis.percent(start)
		c.HasGaps = c.HasGaps || bar.Gap
		c.Bars = append(c.Bars, bar)
	}

	return c
}

func changedIn(step api.JournalStep) (bytes uint64) {
	for _, n := range step.Changed {
		bytes += n
	}
	return bytes
}

// bar stacks the classes of a step. Its height grows with the square root, so that a first copy
// does not flatten all other bars.
func (c *journalChart) bar(start time.Time, step api.JournalStep) journalBar {
	bar := journalBar{ID: fmt.Sprint("second-", start.Unix()), Gap: !step.Covered}
	total := float64(changedIn(step))
	height := journalHeight * 0.9 * max(math.Sqrt(total/float64(max(c.Largest, 1))), 0.05)
	top := float64(journalHeight)
	words := []string{momentText(start)}
	for _, class := range classes.All {
		bytes := step.Changed[class.ID]
		if bytes == 0 {
			continue
		}
		share := height * float64(bytes) / total
		top -= share
		bar.Parts = append(bar.Parts, journalPart{class.ID, top, share})
		words = append(words, class.Name+": "+humanize.IBytes(bytes))
	}

	if bar.Gap {
		words = append(words, "Not in the journal")
	}

	bar.Label = strings.Join(words, ". ")
	return bar
}

// link adds the links to the neighbouring periods, and to the other scales.
func (c *journalChart) link(zoom int, axis timeAxis, since, now time.Time) {
	length := axis.to.Sub(axis.from)
	if since.Before(axis.from) {
		c.Links = append(c.Links, timelineLink{
			ID:   "journal-earlier",
			Text: "‹ Before",
			Path: journalPath(zoom, axis.middle().Add(-length)),
		})
	}

	if axis.to.Before(now) {
		c.Links = append(c.Links, timelineLink{
			ID:   "journal-later",
			Text: "After ›",
			Path: journalPath(zoom, axis.middle().Add(length)),
		})
	}

	if zoom > 0 {
		c.Links = append(c.Links, timelineLink{
			ID:   "journal-out",
			Text: "Zoom out",
			Path: journalPath(zoom-1, axis.middle()),
		})
	}
}

// pickedTime is the point that the query parameter time selects.
type pickedTime struct {
	Time    time.Time
	Group   string       // the ID
	Point   api.Snapshot // if it has a usable Journal, it is only the nearest stored point
	Problem *api.Problem
	Viewer  Viewer
	Page    string // the address that shows this time again
}

// Stored reports whether Point is the selected point.
func (p pickedTime) Stored() bool { return p.Problem == nil && !p.Point.Journal.Usable() }

// Answer says how far a point lies before the picked time, and whether it lacks changes.
func (p pickedTime) Answer(point time.Time) string {
	return pointtime.Answer(point, p.Time, p.Point.Coverage)
}

// pickedTime returns nil if the request has no time. It asks the cluster only once, so that its
// form is not replaced while it runs.
func (v *visit) pickedTime(ctx context.Context, groupID string) *pickedTime {
	text := v.query("time")
	if text == "" {
		return nil
	}
	picked, err := cachedCall(v, "picked", day, func() (*pickedTime, error) { return v.pickTime(ctx, groupID, text) })
	if err != nil {
		return &pickedTime{Problem: api.ProblemOf(err)}
	}
	return picked
}

func (v *visit) pickTime(ctx context.Context, groupID, text string) (*pickedTime, error) {
	at, err := pointtime.Parse(text, v.status.Now.Local())
	if errors.Is(err, pointtime.ErrNoTime) {
		return nil, notATime(text)
	}
	if err != nil {
		return nil, err
	}

	point, err := v.site.opt.Source.SnapshotAt(ctx, groupID, at)
	if err != nil {
		return nil, err
	}

	query := url.Values{"time": {at.Format(time.RFC3339Nano)}}
	page := v.http.URL.EscapedPath() + "?" + query.Encode() + "#h-journal"
	return &pickedTime{Time: at, Group: groupID, Point: point, Viewer: v.viewer, Page: page}, nil
}

// journalParts returns the parts that the template "journal" places.
func (v *visit) journalParts(ctx context.Context, g api.Group) []part {
	return []part{{"journal-chart", "journalchart", v.journalChart(ctx, g)}, {"journal-picked", "pickedtime", v.pickedTime(ctx, g.ID)}}
}
