package replica

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
)

// lossCauses returns the causes of the losses that the journal reports.
func (j *journaled) lossCauses() (causes []journal.Cause) {
	for _, loss := range j.JournalUsage(j.src.group).Losses {
		causes = append(causes, loss.Cause)
	}
	return causes
}

// history makes count points 20 minutes apart, and retains only the last.
func (j *journaled) history(count int) []*sourcePoint {
	for range count {
		j.src.mutate(3)
		j.keep(j.src, j.commit(20*time.Minute))
	}
	j.journal.Flush()
	return j.src.points
}

// Each early removal is reported with its cause, also after a restart, until the rule would have
// removed that part too (guarantee G43).
func TestJournalReportsEarlyRemovals(t *testing.T) {
	var nearQuota atomic.Bool
	removals := map[journal.Cause]func(j *journaled){
		journal.CauseDeletion: func(j *journaled) { j.Delete(j.src.group, 1) },
		journal.CauseQuota: func(j *journaled) {
			nearQuota.Store(true)
			j.journal.Expire()
			nearQuota.Store(false)
		},
		journal.CauseThinning: func(j *journaled) {
			j.journal.Trim(j.src.group, JournalTrim{Unretained: true, Through: 6})
		},
		journal.CauseExpiredVolume: func(j *journaled) {
			j.journal.Trim(j.src.group, JournalTrim{BegunBefore: j.now.UnixNano(), Through: 2})
		},
		journal.CauseDamage: func(j *journaled) {
			j.close()
			j.must(j.fs.Remove(j.journalFiles()[0]))
			j.open()
		},
	}

	for cause, remove := range removals {
		t.Run(cause.String(), func(t *testing.T) {
			j := newJournaled(t, vfs.NewMem(), 70, func(o *Options) {
				o.Journal = func(ident.GroupID) JournalPolicy {
					return JournalPolicy{Known: true, Length: 3 * time.Hour, NearQuota: nearQuota.Load()}
				}
			})

			all := j.history(6)
			remove(j)
			j.close()
			j.open()
			j.keep(j.src, all[5])
			j.journal.Expire()

			if j.find(all[1]) != nil || !slices.Equal(j.lossCauses(), []journal.Cause{cause}) {
				t.Fatalf("the first hour remains, or the losses are %v", j.lossCauses())
			}

			j.history(12)
			j.journal.Expire()
			if causes := j.lossCauses(); len(causes) > 0 {
				t.Errorf("the journal is as long as its rule again, but reports %v", causes)
			}
		})
	}
}

func TestJournalOutlastsAJumpOfTheClock(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 71, nil)
	j.length.Store(int64(90 * time.Minute))
	oldest := j.history(6)[1]

	for _, jump := range []time.Duration{48 * time.Hour, -48 * time.Hour, 480 * time.Hour, time.Second} {
		j.src.mutate(3)
		j.commit(jump)
		j.journal.Expire()
		if j.find(oldest) != oldest {
			t.Fatalf("a jump of %v has shortened the journal", jump)
		}
	}

	j.history(12)
	j.journal.Expire()
	if j.find(oldest) != nil {
		t.Error("the journal does not expire after the jumps")
	}
}

// The points that only the journal keeps count as its space. A well-filled node waits for the alert
// capacity, spares a journal under a minimum retention, and then shortens the largest one, although
// another is older.
func TestLargestJournalYieldsAfterTheAlert(t *testing.T) {
	const burstBytes = 4 << 20
	var free atomic.Uint64
	var protected atomic.Bool
	free.Store(1 << 39)

	j := newJournaled(t, &shrinkingDisk{FS: vfs.NewMem(), free: free.Load}, 72, func(o *Options) {
		o.ReserveBytes = 64 << 20
		o.Journal = func(ident.GroupID) JournalPolicy {
			return JournalPolicy{Known: true, Length: 24 * time.Hour, Protected: protected.Load()}
		}
	})
	j.history(4)

	// Each burst takes space twice, as packs and in the base of the next hour.
	large := &journaled{node: j.node, src: newSource(t, 73), now: j.now}
	large.src.packs = j.src.packs
	volume := large.src.addVolume(burstBytes)
	for range 10 {
		volume.write(0, large.src.random(burstBytes))
		large.keep(large.src, large.commit(time.Hour))
	}

	j.seal()
	j.journal.Flush()
	j.journal.MeasureBases()
	before := j.JournalUsage(large.src.group)
	if want := int64(9 * burstBytes); before.PointBytes < want*9/10 || before.PointBytes > want*11/10 {
		t.Fatalf("the bases count with %d bytes, want about %d", before.PointBytes, want)
	}

	wantLosses := func(when string, count int) {
		t.Helper()
		if got := large.lossCauses(); len(got) != count || len(j.lossCauses()) > 0 {
			t.Fatalf("%s, the large journal reports %v and the small one %v", when, got, j.lossCauses())
		}
	}

	now := time.Now()
	free.Store(1 << 40 / 9)
	j.journal.FreeSpace(now)
	j.journal.FreeSpace(now.Add(time.Hour))
	wantLosses("without the alert", 0)

	free.Store(1 << 40 / 11)
	j.journal.FreeSpace(now)
	j.journal.FreeSpace(now.Add(time.Minute))
	wantLosses("before the alert has fired", 0)

	protected.Store(true)
	j.journal.FreeSpace(now.Add(time.Hour))
	wantLosses("under a minimum retention", 0)

	protected.Store(false)
	j.journal.FreeSpace(now.Add(time.Hour))
	wantLosses("after the alert", 1)

	if after := j.JournalUsage(large.src.group); after.Bytes+after.PointBytes > 64<<20 || after.Since == 0 {
		t.Errorf("the large journal has %+v", after)
	}
}

// The points that a nearly full node does not record are a loss, even if the group has no segment.
// Only the start and the end of the shortage are announced.
func TestUnrecordedPointsAreALoss(t *testing.T) {
	var free atomic.Uint64
	free.Store(100 << 20)
	j := newJournaled(t, &shrinkingDisk{FS: vfs.NewMem(), free: free.Load}, 74, func(o *Options) {
		o.ReserveBytes = 64 << 20
	})
	j.journal.FreeSpace(time.Now())

	loss := func() journal.Loss {
		t.Helper()
		if causes := j.lossCauses(); !slices.Equal(causes, []journal.Cause{journal.CauseSpace}) {
			t.Fatalf("the losses are %v", causes)
		}
		return j.JournalUsage(j.src.group).Losses[0]
	}

	j.commits(2)
	first := loss()
	j.commits(3)
	if got := loss(); got.Time != first.Time || got.From != first.From || got.Until != j.now.UnixNano() {
		t.Errorf("the loss %+v has become %+v", first, got)
	}

	free.Store(1 << 39)
	j.journal.FreeSpace(time.Now())
	j.close()
	j.open()
	if got := loss(); got.Time == first.Time || got.Until != j.now.UnixNano() {
		t.Errorf("after the shortage and a restart, the loss %+v has become %+v", first, got)
	}
}

// An assembly fails before the node is short of space, and its temporary file does not count
// against the journals.
func TestAssemblyNeverCostsAJournal(t *testing.T) {
	const reserve = 64 << 20
	var free atomic.Uint64
	free.Store(1 << 39)
	j := newJournaled(t, &shrinkingDisk{FS: vfs.NewMem(), free: free.Load}, 75, func(o *Options) {
		o.ReserveBytes = reserve
	})
	points := j.commits(5)
	wanted := points[2]
	j.awaitGone(wanted)

	free.Store(2*reserve + 1<<20)
	if _, err := j.tryAssemble(wanted); !errors.Is(err, storepack.ErrFull) {
		t.Fatalf("just above the journals' limit, the assembly returns %v", err)
	}

	j.journal.CountScratch(reserve)
	free.Store(reserve + 1<<20)
	j.journal.FreeSpace(time.Now())
	if causes := j.lossCauses(); len(causes) > 0 {
		t.Fatalf("a temporary file has caused the losses %v", causes)
	}

	free.Store(1 << 39)
	j.journal.CountScratch(-reserve)
	j.assemble(wanted)

	// The assembly has ended, so none of its space counts as free.
	free.Store(2*reserve - 1)
	j.journal.FreeSpace(time.Now())
	if len(j.lossCauses()) == 0 {
		t.Error("the journal has not given way")
	}
}
