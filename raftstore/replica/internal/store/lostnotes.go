package store

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// LostNotes replaces the notes (see Store.SaveNotes) that were lost with a part of a pack. Nothing
// records which notes a pack had, so it writes all of them again from the index, once for each new
// damage. The damaged pack must stay until then, so that a restart cannot hide the loss. It is safe
// for concurrent use.
type LostNotes struct {
	s         *Store
	added     chan struct{} // has a buffer of one
	restoring sync.Mutex

	mu    sync.Mutex
	packs map[uint32]uint32 // the number of intact frames in each pack that waits for Restore
}

// Add records that only a number of frames of a pack are intact, and reports whether Restore must
// follow. With a bucket, the manifests take the place of notes. A pack that the index does not know
// is left from a crash, and has no needed notes.
func (l *LostNotes) Add(no, intact uint32) bool {
	if packs := l.s.Index.Packs; l.s.Opt.HasBucket || !packs.Known(no) || packs.NotesRestored(no, intact) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.packs[no] = intact
	select {
	case l.added <- struct{}{}:
	default:
	}
	return true
}

// Added receives a value after Add has returned true.
func (l *LostNotes) Added() <-chan struct{} { return l.added }

// Pending reports whether a pack waits for Restore.
func (l *LostNotes) Pending(no uint32) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, pending := l.packs[no]
	return pending
}

// Restore durably writes all notes if any pack waits for that, and queues the dead ones among those
// packs for deletion.
func (l *LostNotes) Restore(ctx context.Context) error {
	l.restoring.Lock()
	defer l.restoring.Unlock()

	l.mu.Lock()
	packs := maps.Clone(l.packs)
	l.mu.Unlock()

	if len(packs) == 0 {
		return nil
	}
	if err := l.writeAll(ctx); err != nil {
		return fmt.Errorf("restoring the point records of damaged store packs: %w", err)
	}

	for no, intact := range packs {
		if err := l.s.Index.Packs.SetNotesRestored(no, intact); err != nil {
			return err
		}
		l.mu.Lock()
		if l.packs[no] == intact {
			delete(l.packs, no)
		}
		l.mu.Unlock()
		l.s.Index.Packs.PutDead(no) // ignored if it has live blocks
	}

	return nil
}

func (l *LostNotes) writeAll(ctx context.Context) error {
	n := notes{s: l.s, b: storepack.Builder{Frees: true, Bulk: true}}
	groups, err := l.s.Index.Points.Groups()
	for i := 0; i < len(groups) && err == nil; i++ {
		err = n.addGroup(ctx, groups[i])
	}
	if err == nil {
		err = n.addKept(ctx)
	}
	if err != nil {
		return err
	}
	if err := n.flush(); err != nil {
		return err
	}
	return l.s.Index.Sync()
}

// addGroup adds the records of a group's points, and the zero blocks of their entries. It cannot
// leave out the blocks that were zero in the previous entry, because a dead frame of a deleted
// point may have content for them.
func (n *notes) addGroup(ctx context.Context, g ident.GroupID) error {
	newest := map[uint32]uint64{} // by volume number
	err := n.s.Index.Points.Numbers(g, func(number uint64, _ bool) error {
		p, err := n.s.Index.Points.Point(g, number)
		if err != nil {
			return IgnoreNoPoint(err)
		}
		for _, v := range p.Volumes {
			newest[v.Number] = number
		}
		if err := n.addPoint(p); err != nil {
			return err
		}
		return n.flushIfFull(ctx)
	})

	for volume, last := range newest {
		if err != nil {
			break
		}

		var flushErr error
		err = n.s.Index.Each(volume, 0, func(slot, number uint64, entry *index.Slot) bool {
			if zero := ^entry.Mask(); zero != 0 && number <= last { // later entries may be uncommitted
				n.zero(volume, number, slot, zero)
			}
			flushErr = n.flushIfFull(ctx)
			return flushErr == nil
		})

		err = cmp.Or(err, flushErr)
	}

	return err
}

// addKept adds the records of branches and their bases, which stay after those points are deleted.
func (n *notes) addKept(ctx context.Context) error {
	return n.s.Index.Points.Kept(func(p *index.Point) error {
		if err := n.addIfNeeded(p); err != nil {
			return err
		}
		return n.flushIfFull(ctx)
	})
}

func (n *notes) flushIfFull(ctx context.Context) error {
	if n.b.Len() >= BatchBytes {
		return n.flush()
	}
	return ctx.Err()
}
