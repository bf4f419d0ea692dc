package web

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
)

// A node's first page is needed in an emergency, so it neither waits for the journals nor reads all
// of them at once.
const (
	journalsPerRendering = 4
	journalsPatience     = 2 * time.Second
	journalPause         = 2 * time.Second // for each group, until the same journal is read again
)

// nodeDay is the last day as a node knows it. The journals have what hosts changed, but neither
// what was sent nor the lag.
type nodeDay struct {
	Capacity capacityCard
	Journals int // the groups that have one
	Unread   int // those whose figures are missing
	Classes  classes.Table
	Chart    journalChart
}

// Share returns the changed bytes of a class as a fraction of the total. Zero or unchanged blocks,
// which that leaves out, count at most as 1.
func (d nodeDay) Share(row classes.Row) float64 {
	return min(float64(row.Changed)/float64(max(d.Classes.Total().Changed, 1)), 1)
}

// journalReading is the day of one group.
type journalReading struct {
	tried time.Time
	from  time.Time
	steps []api.JournalStep // nil until a reading has succeeded
}

// nodeDay sums the journals of all groups.
func (v *visit) nodeDay(ctx context.Context) nodeDay {
	var groups []string
	for _, g := range v.status.Groups {
		if hasJournal(g) && len(g.Volumes) > 0 {
			groups = append(groups, g.ID)
		}
	}

	scale := dayZoom
	axis := scale.axis(time.Time{}, v.status.Now)
	if !v.status.Outage.Unreached() {
		v.readJournals(ctx, groups, axis)
	}

	d := nodeDay{Capacity: capacityOf(v.status), Journals: len(groups)}
	sums := make([]api.JournalStep, scale.steps)
	for i := range sums {
		sums[i] = api.JournalStep{Changed: map[string]uint64{}}
	}

	for _, id := range groups {
		if v.journals[id].steps == nil {
			d.Unread++
		}
		v.journals[id].addTo(sums, axis)
	}

	var changed []api.ClassTraffic
	for _, step := range sums {
		for class, bytes := range step.Changed {
			changed = append(changed, api.ClassTraffic{Class: class, Changed: bytes})
		}
	}

	d.Classes = classes.OfTraffic(changed)
	d.Chart = journalChartOf(axis, sums)
	return d
}

// readJournals renews a few of the readings that are due. After a failure, a group keeps its
// earlier reading.
func (v *visit) readJournals(ctx context.Context, groups []string, axis timeAxis) {
	ctx, cancel := context.WithTimeout(ctx, journalsPatience)
	defer cancel()

	if v.journals == nil {
		v.journals = map[string]journalReading{}
	}

	every := max(journalEvery, time.Duration(len(groups))*journalPause)
	left := journalsPerRendering
	for _, id := range groups {
		reading := v.journals[id]
		if time.Since(reading.tried) < every {
			continue
		}

		steps, err := v.site.opt.Source.JournalActivity(ctx, id, axis.from, axis.slot, dayZoom.steps)
		if err == nil {
			reading = journalReading{from: axis.from, steps: steps}
		}

		reading.tried = time.Now()
		v.journals[id] = reading
		left--

		if left == 0 || ctx.Err() != nil {
			return
		}
	}
}

// addTo adds the reading to the steps of an axis, which may have advanced since.
func (r journalReading) addTo(sums []api.JournalStep, axis timeAxis) {
	for i, step := range r.steps {
		start := r.from.Add(time.Duration(i) * axis.slot)
		if !axis.contains(start) {
			continue
		}
		sum := &sums[start.Sub(axis.from)/axis.slot]
		sum.Covered = sum.Covered || step.Covered
		for class, bytes := range step.Changed {
			sum.Changed[class] += bytes
		}
	}
}
