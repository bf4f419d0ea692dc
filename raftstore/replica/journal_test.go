package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

// journalStart is the time of a test's first point. It is the start of an hour.
var journalStart = time.Date(2027, 1, 4, 11, 0, 0, 0, time.UTC)

// journaled is a node with a journal, and the source that feeds it.
type journaled struct {
	*node
	src    *source
	now    time.Time // of the newest point
	length atomic.Int64
}

func newJournaled(t testing.TB, fs vfs.FS, seed uint64, change func(*Options)) *journaled {
	j := &journaled{src: newSource(t, seed), now: journalStart}
	j.src.addVolume(600<<10 + 512)
	j.length.Store(int64(24 * time.Hour))
	j.node = newNode(t, fs, j.src, func(o *Options) {
		o.Journal = j.policy
		if change != nil {
			change(o)
		}
	})
	return j
}

func (j *journaled) policy(ident.GroupID) JournalPolicy {
	return JournalPolicy{Known: true, Length: time.Duration(j.length.Load())}
}

// commit seals the source's changes some time after the previous point, and has the node ingest
// them.
func (j *journaled) commit(after time.Duration) *sourcePoint {
	j.tb.Helper()
	p := j.src.seal()
	j.now = j.now.Add(after)
	p.entry.Time = j.now.UnixNano()
	j.Advance(p.entry)
	j.wait(p, false)
	return p
}

// commits makes count points a second apart, and retains only the first point of all and the last.
func (j *journaled) commits(count int) []*sourcePoint {
	j.tb.Helper()
	for range count {
		j.src.mutate(3)
		j.commit(time.Second)
	}
	all := j.src.points
	j.keep(j.src, all[0], all[len(all)-1])
	return all
}

// find returns the point that the journal offers for the time of p, or nil.
func (j *journaled) find(p *sourcePoint) *sourcePoint {
	j.tb.Helper()
	found, _, err := j.FindInJournal(j.src.group, JournalQuery{Time: p.entry.Time})
	j.must(err)
	if found.Number == 0 {
		return nil
	}
	offered := j.src.points[found.Number-1]
	if found.Time != offered.entry.Time || found.Number > p.entry.Number {
		j.tb.Fatalf("for point %d, the journal offers %+v", p.entry.Number, found)
	}
	return offered
}

func (n *node) tryAssemble(p *sourcePoint) (*Assembled, error) {
	for {
		done, _, err := n.Assemble(context.Background(), p.point.Group, p.entry.Number)
		if err != nil || done != nil {
			return done, err
		}
	}
}

// assemble assembles a point, and compares it with the source. The point stays pinned until
// endAssemblies.
func (n *node) assemble(p *sourcePoint) {
	n.tb.Helper()
	done, err := n.tryAssemble(p)
	if err != nil {
		n.tb.Fatalf("assembling point %d: %v", p.entry.Number, err)
	}
	if !slices.Equal(done.Commit, p.entry.Commit.Encode()) || done.Time != p.entry.Time || done.Machine != p.entry.Machine {
		n.tb.Fatalf("point %d has another commit, time or machine: %+v", p.entry.Number, done)
	}
	n.check(p)
}

func (n *node) endAssemblies(src *source) {
	n.backfiller.Cancel(src.group, func(uint64) bool { return true })
}

func (n *node) awaitGone(p *sourcePoint) {
	n.tb.Helper()
	testenv.Until(n.tb, fmt.Sprintf("point %d is forgotten", p.entry.Number), func() bool {
		_, err := n.Point(p.point)
		return errors.Is(err, ErrNotIngested)
	})
}

func byNumber(a, b *sourcePoint) int { return int(a.entry.Number) - int(b.entry.Number) }

// isBranch reports whether p is built on a point other than the one with the preceding number.
func (s *source) isBranch(p *sourcePoint) bool {
	i := slices.Index(s.points, p)
	return i > 0 && p.entry.Commit.Previous != s.points[i-1].point
}

// branchesFrom reports whether a point other than the next one is built on base.
func (s *source) branchesFrom(base *sourcePoint) bool {
	return slices.ContainsFunc(s.points, func(p *sourcePoint) bool {
		return p.entry.Commit.Previous == base.point && s.isBranch(p)
	})
}

// TestJournalWalk ingests random epochs with volumes that come, grow and go, and assembles random
// earlier points. In between, it forgets points, compacts, restarts, and rebuilds the index. Half of
// the histories branch. No retained point ever changes, and no block is left at the end (guarantee
// G42).
func TestJournalWalk(t *testing.T) {
	seeds := uint64(24)
	if testing.Short() {
		seeds = 4
	}
	for i := range seeds {
		t.Run(fmt.Sprint(i), func(t *testing.T) { journalWalk(t, testenv.Seed(t)+i) })
	}
}

func journalWalk(t *testing.T, seed uint64) {
	j := newJournaled(t, vfs.NewMem(), seed, func(o *Options) {
		if seed%2 == 1 {
			o.Keys = keystest.Ring(t, o.FS, "node/keys")
		}
	})

	src, rng := j.src, j.src.rng
	branches := seed%4 >= 2
	var keep []*sourcePoint
	for range 8 {
		for range 2 + rng.IntN(5) {
			src.step(branches && len(keep) > 0, keep)
			v := src.volumes[0]
			hasThirdBlock := len(v.content) >= 3*4096
			if rng.IntN(2) == 0 && hasThirdBlock { // the block changes, and gets its earlier content back
				v.write(8192, slices.Repeat([]byte{byte(rng.IntN(2))}, 4096))
			}
			keep = append(keep, j.commit(time.Duration(1+rng.IntN(400))*time.Second))
			j.seal()
		}

		newest := keep[len(keep)-1]
		keep = src.forget(src.forget(keep, newest), newest)
		j.keep(src, keep...)
		j.compact()

		for range 2 {
			wanted := src.points[1+rng.IntN(len(src.points)-1)]
			found := j.find(wanted) == wanted
			if !found && !src.isBranch(wanted) { // the journal has no record of a branch's first point
				t.Fatalf("the journal lacks point %d", wanted.entry.Number)
			}

			// A rebuild has a limit for bases that are stored again; see docs/dev/formats/store.md, 3.6.
			if !found || src.branchesFrom(wanted) && !slices.Contains(keep, wanted) {
				continue
			}

			j.assemble(wanted)
			if !slices.Contains(keep, wanted) && rng.IntN(4) > 0 {
				keep = append(keep, wanted)
				slices.SortFunc(keep, byNumber)
				j.keep(src, keep...)
			}

			j.endAssemblies(src)
			j.seal()
		}

		j.checkEach(keep)

		switch rng.IntN(4) {
		case 0:
			j.close()
			j.open()
		case 1:
			j.loseIndex()
		case 2:
			j.shrink()
		}

		j.keep(src, keep...)
		j.checkEach(keep)
		j.awaitCounts()
	}

	for j.length.Store(0); len(keep) > 1; j.checkEach(keep) {
		j.journal.Expire()
		i := rng.IntN(len(keep) - 1)
		keep = slices.Delete(keep, i, i+1)
		j.keep(src, keep...)
		j.compact()
	}

	j.loseIndex()
	j.checkEach(keep)
	j.checkNothingLeaks()
}

// A replica without a journal gets a point that another one has assembled, also if it has skipped
// the commits around that point, or has no earlier point at all.
func TestGapsAreFilledFromAPeer(t *testing.T) {
	for seed := range uint64(4) {
		j := newJournaled(t, vfs.NewMem(), 40+seed, nil)
		src := j.src
		for i := range 12 {
			src.step(false, nil)
			src.volumes[0].write(0, slices.Repeat([]byte{byte(i % 11 % 3)}, 4096)) // the same at both ends
			j.commit(time.Second)
		}

		keep := []*sourcePoint{src.points[0], src.points[11]}[seed%2:]
		j.keep(src, keep...)
		src.packs.forget()
		other := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = &listingPeer{countedPeer{peer: peer{j.node}}, 3} })
		other.keep(src, keep...)

		for _, i := range []int{7, 2, 9} {
			p := src.points[i]
			j.assemble(p)
			keep = append(keep, p)
			slices.SortFunc(keep, byNumber)
			j.keep(src, keep...)
			other.backfill(src, keep...)
			testenv.Until(t, "no gap is left", func() bool { return len(other.MissingPoints(src.group).Gaps) == 0 })
		}

		other.awaitCounts()
		for len(keep) > 1 {
			i := src.rng.IntN(len(keep) - 1)
			keep = slices.Delete(keep, i, i+1)
			other.keep(src, keep...)
			other.checkEach(keep)
		}

		other.seal()
		other.compact()
		other.loseIndex()
		other.checkEach(keep)
	}
}

// A commit with bulk packs is a gap. A time in it gets the point before, and the points after it
// can be assembled again.
func TestJournalContinuesAfterABurst(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 50, nil)
	before := j.commits(4)[3]
	v := j.src.addVolume(4 << 20)
	var burst []*sourcePoint
	j.src.encoder = codec.NewEncoder(codec.Options{AlwaysBulk: true, IndexBytes: -1})
	j.src.large = true

	for range 2 {
		j.src.writeBulk(v)
		burst = append(burst, j.commit(time.Second))
	}

	j.src.encoder = codec.NewEncoder(codec.Options{IndexBytes: -1})
	j.src.large = false
	after := j.commits(3)[6]

	if got := j.find(burst[0]); got != before {
		t.Errorf("a time within the burst gets point %d, want %d", got.entry.Number, before.entry.Number)
	}

	for _, p := range []*sourcePoint{before, burst[1], after} {
		if j.find(p) != p {
			t.Fatalf("the journal lacks point %d", p.entry.Number)
		}
		j.assemble(p)
	}

	steps, err := j.JournalActivity(j.src.group, journalStart.UnixNano(), time.Second, 10)
	j.must(err)

	for second, want := range map[int]bool{0: false, 3: true, 5: false, 8: true} {
		if steps[second].Covered != want {
			t.Errorf("second %d is covered: %v", second, !want)
		}
	}
}

func TestJournalActivityHasTheClasses(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 51, nil)
	j.commits(2)
	p := j.src.seal()
	p.entry.Commit.Volumes[0].Counts[classify.ZeroBlock].HostBytes = 1 << 30
	p.entry.Time = journalStart.Add(90 * time.Second).UnixNano()
	p.point = p.entry.Commit.Point()
	j.Advance(p.entry)
	j.wait(p, false)
	steps, err := j.JournalActivity(j.src.group, journalStart.UnixNano(), time.Minute, 3)
	j.must(err)

	for i, want := range []uint64{0, 1 << 30, 0} {
		if got := steps[i].Changed[classify.ZeroBlock]; got != want {
			t.Errorf("minute %d has %d zeroed bytes, want %d", i, got, want)
		}
	}
}

// An assembly whose caller is gone leaves nothing behind, and the point can be assembled again.
//
//weir:full-only
func TestAbandonedAssembly(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 53, nil)
	all := j.commits(6)
	j.awaitGone(all[3])
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, _, _ = j.Assemble(gone, j.src.group, all[3].entry.Number) // it may return the point or the cancellation
	testenv.Until(t, "the assembly is given up", func() bool { return !j.backfiller.Assembling(j.src.group, all[3].entry.Number) })
	j.awaitGone(all[3])
	j.assemble(all[3])
}

// A deleted point and a purged group do not return, also after a restart.
func TestDeletedPointsStayDeleted(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 52, nil)
	all := j.commits(6)
	j.Delete(j.src.group, all[3].entry.Number)

	for range 2 {
		if j.find(all[3]) != all[2] || j.find(all[4]) != all[4] {
			t.Fatal("the journal offers the deleted point, or lacks its neighbours")
		}
		j.close()
		j.open()
	}

	j.Reconcile(j.src.group, nil)
	j.awaitGone(all[0])
	if j.find(all[4]) != nil {
		t.Error("the journal offers a point of a purged group")
	}
	if names, _ := j.fs.List(j.fs.PathJoin(j.opt.Dir, "journal")); len(names) > 0 {
		t.Errorf("left are %v", names)
	}
}

// The journal keeps the last point of each hour as a base, whatever the rule keeps, and releases it
// when the hour expires.
func TestJournalExpires(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 53, nil)
	j.length.Store(int64(2 * time.Hour))
	for range 15 { // three in each hour
		j.src.mutate(3)
		j.keep(j.src, j.commit(20*time.Minute))
	}

	all := j.src.points
	j.journal.Expire()
	j.awaitGone(all[4])

	if j.find(all[6]) != nil {
		t.Error("the journal reaches back too far")
	}

	j.assemble(all[8]) // exactly two hours before the newest
	if since := j.JournalUsage(j.src.group).Since; since != all[8].entry.Time {
		t.Errorf("the journal reaches back to %v", time.Unix(0, since))
	}
}

// shrinkingDisk reports the free space that a test sets.
type shrinkingDisk struct {
	vfs.FS
	free func() uint64
}

func (d *shrinkingDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free(), TotalBytes: 1 << 40}, nil
}

// The journal gives up its oldest hours before the node refuses anything, and no more than it must.
func TestJournalYieldsSpace(t *testing.T) {
	const reserve = 64 << 20
	var shortAbove atomic.Int64 // space is short while the journal has more bytes than this, unless it is 0
	fs := vfs.NewMem()
	var j *journaled
	disk := &shrinkingDisk{
		FS: fs,
		free: func() uint64 {
			if limit := shortAbove.Load(); limit > 0 && j.JournalUsage(j.src.group).Bytes > limit {
				return reserve * 3 / 2
			}
			return 1 << 39
		},
	}

	j = newJournaled(t, disk, 54, func(o *Options) { o.ReserveBytes = reserve })
	for range 9 {
		j.src.mutate(3)
		j.keep(j.src, j.commit(20*time.Minute))
	}

	all := j.src.points
	j.journal.Flush()
	shortAbove.Store(j.JournalUsage(j.src.group).Bytes - 1)
	j.journal.FreeSpace(time.Now())

	if j.find(all[1]) != nil || j.find(all[3]) != all[3] {
		t.Error("the journal has not given up exactly its oldest hour")
	}

	j.awaitGone(all[0])
}
