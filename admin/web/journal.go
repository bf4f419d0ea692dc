package web

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

const (
	journalEvery  = 10 * time.Second
	journalHeight = 106 // pixels of the chart's ground
	zeroHeight    = 3   // pixels of the mark for zero or unchanged blocks
)

// journalZoom is one scale of the journal's chart.
type journalZoom struct {
	step  time.Duration
	steps int
}

// dayZoom is the scale at which the chart spans a day.
var dayZoom = journalZoom{15 * time.Minute, 96}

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

// journalChart shows the changed bytes of each class.
type journalChart struct {
	From, To time.Time
	Ticks    []tick
	Bars     []journalBar
	Width    float64 // of a bar, in percent
	Largest  uint64
	HasGaps  bool
}

// journalBar is one step of the chart.
type journalBar struct {
	ID, Path, Label        string
	X                      float64 // percent
	Parts                  []journalPart
	Marks                  []landmark
	Gap, Selected, Trouble bool
}

// journalPart is the share of one class in a bar, in pixels.
type journalPart struct {
	Class     string
	Y, Height float64
}

func hasJournal(g api.Group) bool { return g.Kept != nil && !g.Kept.JournalSince.IsZero() }

func emptyChart(axis timeAxis) journalChart {
	return journalChart{From: axis.from, To: axis.to, Ticks: axis.ticks(), Width: axis.percent(axis.start(1))}
}

// journalChartOf returns a chart without links. It has a bar for each step.
func journalChartOf(axis timeAxis, steps []api.JournalStep) journalChart {
	c := emptyChart(axis)
	for _, step := range steps {
		c.Largest = max(c.Largest, changedIn(step))
	}
	for i, step := range steps {
		c.addBar(axis, i, step)
	}
	return c
}

// changedIn leaves out zero or unchanged blocks, because one discard would flatten all other bars.
func changedIn(step api.JournalStep) (bytes uint64) {
	for class, n := range step.Changed {
		if class != classes.Zero {
			bytes += n
		}
	}
	return bytes
}

// heightOf grows with the square root, so that a first copy does not flatten all other bars.
func (c *journalChart) heightOf(bytes uint64) float64 {
	return journalHeight * 0.8 * max(math.Sqrt(float64(bytes)/float64(max(c.Largest, 1))), 0.07)
}

// addBar stacks the classes of the step with an index. The result is valid until the next call.
func (c *journalChart) addBar(axis timeAxis, index int, step api.JournalStep) *journalBar {
	start := axis.start(index)
	bar := journalBar{ID: fmt.Sprint("second-", start.Unix()), X: axis.percent(start), Gap: !step.Covered}
	words := []string{momentText(start)}

	total := changedIn(step)
	top := float64(journalHeight)
	for _, class := range classes.All {
		bytes := step.Changed[class.ID]
		if bytes == 0 {
			continue
		}

		height := float64(zeroHeight)
		if class.ID != classes.Zero {
			height = c.heightOf(total) * float64(bytes) / float64(total)
		}

		top -= height
		bar.Parts = append(bar.Parts, journalPart{class.ID, top, height})
		words = append(words, class.Name+": "+humanize.IBytes(bytes))
	}

	if bar.Gap {
		words = append(words, "Not in the journal")
		c.HasGaps = true
	}

	bar.Label = strings.Join(words, ". ")
	c.Bars = append(c.Bars, bar)
	return &c.Bars[len(c.Bars)-1]
}
