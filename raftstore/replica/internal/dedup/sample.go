package dedup

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
)

// stepSlots is the number of slots that are scanned in one volume before the next has its turn.
const stepSlots = 4096

// sample holds anchors from all scanned volumes. When there are too many, it halves the sampling
// rate.
type sample struct {
	anchorsMax int
	mask       leaf.Leaf // a leaf with any of these bits set is left out
	anchors    anchorTable
	scans      map[uint32]*scan // by volume number
}

// scan is the progress in one volume. The volume has been scanned up to the point done. The scan up
// to the point target resumes at the slot next.
type scan struct{ done, target, next uint64 }

// slotVisitor is called with a slot's content. s is valid only during the call.
type slotVisitor func(at anchor, s *index.Slot)

func newSample() *sample {
	return &sample{mask: anchorMask, anchors: anchorTable{}, scans: map[uint32]*scan{}}
}

// learn scans the volumes up to their newest points, for as long as hasTime reports true. It also
// passes each scanned slot to visit.
//
// After a restart, the scan of a large store takes many queries. The volumes therefore take turns,
// and the newest begins, so that the data of a running first copy is found at once.
func (p *sample) learn(db *index.DB, newest volumeNumbers, hasTime func() bool, visit slotVisitor) error {
	var queue []uint32
	for volume, number := range newest {
		if p.scans[volume] == nil {
			p.scans[volume] = &scan{}
		}
		if p.scans[volume].done < number {
			queue = append(queue, volume)
		}
	}
	slices.Sort(queue)
	slices.Reverse(queue)

	for ; len(queue) > 0 && hasTime(); queue = queue[1:] {
		volume := queue[0]
		if err := p.step(db, volume, newest[volume], visit); err != nil {
			return fmt.Errorf("scanning volume number %d at point %d: %w", volume, newest[volume], err)
		}
		if p.scans[volume].done < newest[volume] {
			queue = append(queue, volume)
		}
	}
	return nil
}

// step scans up to stepSlots slots of a volume. A scan keeps its target until it ends, because a
// later point may have changed the slots that it has passed.
func (p *sample) step(db *index.DB, volume uint32, newest uint64, visit slotVisitor) (err error) {
	at := p.scans[volume]
	if at.next == 0 {
		at.target = newest
	}

	count, last, ended := 0, at.next, true
	each := func(slot, number uint64, s *index.Slot) bool {
		// A slot can have several entries, and a step must not end between them.
		if count++; count > stepSlots && slot != last {
			at.next = slot
			ended = false
			return false
		}

		last = slot
		if number <= at.target {
			found := anchor{segmentOf(volume, slot), number}
			p.add(found, s)
			visit(found, s)
		}
		return true
	}

	if at.done == 0 {
		err = db.Each(volume, at.next, each)
	} else {
		err = eachChanged(db, volume, *at, each)
	}
	if err == nil && ended {
		*at = scan{done: at.target}
	}
	return err
}

// eachChanged calls f with the slots that a scan has yet to read, as they are at its target.
func eachChanged(db *index.DB, volume uint32, at scan, f func(slot, number uint64, s *index.Slot) bool) (err error) {
	changed, err := db.Changed(volume, at.done, at.target)
	if err != nil {
		return err
	}

	r, err := db.NewReader()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()

	var content index.Slot
	it := changed.Iterator()
	for it.AdvanceIfNeeded(at.next); it.HasNext(); {
		slot := it.Next()
		if _, err := r.Lookup(volume, slot, at.target, &content); err != nil {
			return err
		}
		if !f(slot, at.target, &content) {
			break
		}
	}
	return nil
}

func (p *sample) add(at anchor, s *index.Slot) {
	p.anchors.add(at, s, p.mask)
	for len(p.anchors) > p.anchorsMax {
		p.mask = p.mask<<1 | 1
		maps.DeleteFunc(p.anchors, func(f leaf.Leaf, _ anchor) bool { return f&p.mask != 0 })
	}
}
