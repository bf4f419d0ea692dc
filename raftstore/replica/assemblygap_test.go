package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/tests/testenv"
)

// In these tests, a point that lacks a volume's number lies between two points that have it.

// commitSlot writes random content to one slot of v, and commits it.
func (j *journaled) commitSlot(v *sourceVolume, slot int64) *sourcePoint {
	v.write(slot*index.SlotBytes, j.src.random(4096))
	return j.commit(time.Second)
}

// keepAssembled assembles p, and retains the given points, of which p is one.
func (j *journaled) keepAssembled(p *sourcePoint, keep ...*sourcePoint) {
	j.tb.Helper()
	j.assemble(p)
	j.keep(j.src, keep...)
	j.endAssemblies(j.src)
	j.checkEach(keep)
}

// checkNothingLeaks deletes the group, and waits until no entry is left, and no pack has a count.
func (j *journaled) checkNothingLeaks() {
	j.tb.Helper()
	j.awaitCounts()
	j.Reconcile(j.src.group, nil)
	testenv.Eventually(j.tb, "nothing is left", func() error {
		for no, u := range j.store.Index.Packs.All() {
			if u.Live != 0 {
				return fmt.Errorf("pack %d has %d live blocks", no, u.Live)
			}
		}
		return j.store.Index.Entries(func(e index.Written, _ *index.Slot) error { return fmt.Errorf("the entry %+v is left", e) })
	})
}

// A rebuild finds the record of a deleted point, in which a volume has another number than in the
// assembled points around it.
func TestDeletedPointReturnsBetweenAssembledOnes(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 60, nil)
	first := j.commitSlot(j.src.volumes[0], 0)

	v := j.src.addVolume(4 * index.SlotBytes)
	early, between, late := j.commitSlot(v, 0), j.commitSlot(v, 1), j.commitSlot(v, 2)
	j.src.dropVolume(1)
	last := j.commit(time.Second)
	j.keep(j.src, first, last)
	j.awaitGone(between)

	j.keepAssembled(early, first, early, last)
	j.keepAssembled(late, first, early, late, last)
	j.loseIndex()
	j.check(between)

	j.keep(j.src, first, between, late, last)
	j.awaitGone(early)
	j.check(late)

	j.keep(j.src, first, late, last)
	j.awaitGone(between)
	j.check(late)
	j.checkNothingLeaks()
}

// The record of the deleted point before an assembled one has another number for a volume, and its
// blocks are gone. The assembled point has a block only from an earlier one with its own number.
func TestRebuildOfAnAssembledPointAfterADeletedOne(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 62, nil)
	first := j.commitSlot(j.src.volumes[0], 0)
	j.closePacks()

	v := j.src.addVolume(4 * index.SlotBytes)
	early := j.commitSlot(v, 0)
	j.commit(time.Second) // without this record, a rebuild cannot derive deleted from early
	j.closePacks()

	j.src.volumes[0].write(0, j.src.random(index.SlotBytes)) // which keeps the pack with the record
	deleted := j.commit(time.Second)
	j.closePacks()

	late := j.commitSlot(v, 1)
	j.src.dropVolume(1)
	last := j.commit(time.Second)
	j.keep(j.src, first, last)
	j.awaitGone(early)
	j.awaitGone(deleted)

	j.keepAssembled(early, first, early, last)
	j.keepAssembled(late, first, early, late, last)
	j.closePacks()
	j.must(j.deleter.DeleteDead())
	j.loseIndex()
	j.checkEach([]*sourcePoint{first, early, late, last})
}

// A point is assembled after one that has another number for a volume. It must replace the older
// entry of a slot, because no point can see that entry afterwards.
func TestAssemblyBehindAPointWithAnotherVolumeNumber(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 60, nil)
	first := j.commitSlot(j.src.volumes[0], 0)

	v := j.src.addVolume(4 * index.SlotBytes)
	early, between, middle, late := j.commitSlot(v, 0), j.commitSlot(v, 1), j.commitSlot(v, 2), j.commitSlot(v, 3)
	later := j.commitSlot(v, 0)
	j.src.dropVolume(1)
	last := j.commit(time.Second)
	j.keep(j.src, first, last)
	j.awaitGone(between)

	j.must(j.store.PackStore.FinishPack())
	j.keepAssembled(early, first, early, last)
	j.must(j.store.PackStore.FinishPack())
	j.keepAssembled(late, first, early, late, last)
	j.keepAssembled(later, first, early, late, later, last)
	j.loseIndex()
	j.check(between)

	j.keep(j.src, first, between, late, later, last)
	j.awaitGone(early)
	j.awaitGone(middle)
	j.keepAssembled(middle, first, between, middle, late, later, last)

	j.keep(j.src, first, later, last)
	j.awaitGone(late)
	j.awaitIdle()
	j.must(j.deleter.DeleteDead())
	j.keepAssembled(middle, first, middle, later, last)
	j.checkNothingLeaks()
}

// A volume has left the group and returned, and points from before and during its absence are
// assembled.
func TestAssemblyAroundTheAbsenceOfAVolume(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 61, nil)
	first := j.commitSlot(j.src.volumes[0], 0)

	v := j.src.addVolume(4 * index.SlotBytes)
	early, abandoned := j.commitSlot(v, 0), j.commitSlot(v, 1)
	j.src.dropVolume(1)
	absent := j.commit(time.Second)

	j.src.back(early)
	returned, last := j.commitSlot(j.src.volumes[1], 2), j.commitSlot(j.src.volumes[1], 3)
	j.keep(j.src, first, returned, last)
	j.awaitGone(absent)

	j.keepAssembled(early, first, early, returned, last)
	j.keepAssembled(absent, first, early, absent, returned, last)
	j.keepAssembled(abandoned, first, early, abandoned, absent, returned, last)

	j.length.Store(0) // the journal would keep returned as a base
	j.journal.Expire()
	j.keep(j.src, first, early, absent, last)
	j.awaitGone(returned)
	j.checkEach([]*sourcePoint{early, absent, last})

	// Standby disks and comparisons rely on the lists of changed slots.
	from, to := j.viewAt(early, v.id), j.viewAt(last, v.id)
	diff, err := store.Diff(t.Context(), from, to, 0, to.Size(), 10, 1<<20)
	j.must(err)
	if len(diff.Changes) != 2 {
		t.Errorf("the changes are %+v, want one in slot 2 and one in slot 3", diff.Changes)
	}

	j.loseIndex()
	j.keep(j.src, first, early, absent, last)
	j.checkEach([]*sourcePoint{first, early, absent, last})
	j.checkNothingLeaks()
}

// The point before an assembled one has another number for a volume. Under the assembled point's own
// number, the packs still have the frames of a deleted point, which a rebuild applies too.
func TestAssembledPointOverridesTheFramesOfADeletedOne(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 63, nil)
	first := j.commitSlot(j.src.volumes[0], 0)

	v := j.src.addVolume(4 * index.SlotBytes)
	base, deleted := j.commitSlot(v, 0), j.commitSlot(v, 1)
	v.zero(index.SlotBytes, index.SlotBytes)
	zeroed, late := j.commit(time.Second), j.commitSlot(v, 2)
	j.src.dropVolume(1)
	absent := j.commit(time.Second)

	j.src.back(base)
	returned := j.commit(time.Second)
	j.keep(j.src, first, returned)
	j.awaitGone(absent)

	// deleted and late get the number of returned. zeroed gets a new one, because absent follows it.
	j.keepAssembled(deleted, first, deleted, returned)
	j.keepAssembled(absent, first, deleted, absent, returned)
	j.keepAssembled(zeroed, first, deleted, zeroed, absent, returned)
	j.keep(j.src, first, zeroed, returned)
	j.awaitGone(deleted)
	j.awaitGone(absent)
	j.keepAssembled(late, first, zeroed, late, returned)

	j.loseIndex()
	j.checkEach([]*sourcePoint{first, zeroed, late, returned})
	j.checkNothingLeaks()
}

// A block is written and then zeroed. The point that has zeroed it is assembled first, under a new
// volume number, and so has no frame for the block.
func TestAssembledBlockDoesNotReachTheNextPoint(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 64, nil)
	first := j.commitSlot(j.src.volumes[0], 0)

	v := j.src.addVolume(4 * index.SlotBytes)
	early, written := j.commitSlot(v, 0), j.commitSlot(v, 1)
	v.zero(index.SlotBytes, index.SlotBytes)
	zeroed := j.commit(time.Second)
	j.src.dropVolume(1)
	last := j.commit(time.Second)
	j.keep(j.src, first, last)
	j.awaitGone(zeroed)

	j.keepAssembled(early, first, early, last)
	j.keepAssembled(zeroed, first, early, zeroed, last)
	j.keepAssembled(written, first, early, written, zeroed, last)

	j.loseIndex()
	j.checkEach([]*sourcePoint{first, early, written, zeroed, last})
	j.checkNothingLeaks()
}
