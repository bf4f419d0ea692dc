package replica

import (
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// BenchmarkJournalOfAWeek searches and lists a journal with a point for each second of a week. Only
// the last point of each hour is really ingested; the others exist only in the journal.
func BenchmarkJournalOfAWeek(b *testing.B) {
	const hours = 7 * 24
	j := newJournaled(b, nil, 70, nil)
	j.length.Store(int64(2 * hours * time.Hour))
	g, err := j.groups.Get(j.src.group)
	j.must(err)

	for hour := range hours {
		j.src.number += 3599
		p := j.src.seal()
		j.Advance(p.entry)
		j.wait(p, false)

		base := *g.Newest().Point
		for second := range 3600 {
			e := p.entry
			e.Number = base.Number + 1
			e.Time = journalStart.Add(time.Duration(hour*3600+second) * time.Second).UnixNano()
			j.journal.Append(g, e, &store.Point{Point: &base}, j.journal.Collect(e))
			base.Number++
		}

		j.journal.Flush()
	}

	b.Run("lookup", func(b *testing.B) {
		for b.Loop() {
			at := journalStart.Add(time.Duration(j.src.rng.IntN(hours*3600)) * time.Second).UnixNano()
			if p, _, err := j.FindInJournal(j.src.group, JournalQuery{Time: at}); err != nil || p.Time != at {
				b.Fatalf("found %+v, %v", p, err)
			}
		}
	})

	b.Run("listing", func(b *testing.B) {
		for b.Loop() {
			if steps, err := j.JournalActivity(j.src.group, journalStart.UnixNano(), 7*time.Minute, 1440); err != nil || !steps[1439].Covered {
				b.Fatal("the week is not covered", err)
			}
		}
	})
}
