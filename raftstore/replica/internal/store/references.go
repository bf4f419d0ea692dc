package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// AddReferences durably records references to local packs. It must precede the change of their
// index entries. The caller keeps the packs from being deleted until then.
func (s *Store) AddReferences(all storepack.References) error {
	if len(all) == 0 {
		return nil
	}
	if err := s.Index.AllowReferences(); err != nil {
		return err
	}

	byPack := map[uint32]storepack.References{}
	for _, r := range all {
		byPack[r.Ref.Pack] = append(byPack[r.Ref.Pack], r)
	}

	for _, no := range slices.Sorted(maps.Keys(byPack)) {
		if err := s.appendReferences(no, byPack[no]); err != nil {
			return err
		}
	}

	return nil
}

func (s *Store) appendReferences(no uint32, list storepack.References) error {
	s.referencesMu.Lock()
	defer s.referencesMu.Unlock()

	state, err := s.Index.Packs.State(no)
	if err != nil {
		return err
	}
	if state.ReferencesEnd == index.ReferencesEndUnknown {
		return fmt.Errorf("the reference file of store pack %d is waiting for its repair", no)
	}

	end, err := s.PackStore.AppendReferences(no, state.ReferencesEnd, list)
	if errors.Is(err, storepack.ErrFull) {
		return err
	}

	if err != nil { // the state of the file is unknown
		s.NoteDamage(storepack.ErrDamaged)
		markErr := s.setReferencesEnd(no, index.ReferencesEndUnknown)
		return errors.Join(err, markErr)
	}

	return s.Index.Packs.UpdateState(no, func(state *index.PackState) {
		state.ReferencesEnd = end
		for i := range list {
			state.SavedBytes += int64(list[i].Bytes)
		}
	})
}

func (s *Store) setReferencesEnd(no uint32, end int64) error {
	return s.Index.Packs.UpdateState(no, func(state *index.PackState) { state.ReferencesEnd = end })
}

// References returns the references to a local pack. If their file is damaged or missing, it first
// restores the file from the index, which reads all entries.
func (s *Store) References(ctx context.Context, no uint32) (storepack.References, error) {
	if !s.PackStore.Pin(no) {
		return nil, nil
	}
	defer s.PackStore.Unpin(no)

	s.referencesMu.Lock()
	file, err := s.readReferencesLocked(no)
	s.referencesMu.Unlock()

	if err != nil || file.Damage == nil {
		return file.References, err
	}

	s.Opt.Logger.Warn("replica: restoring a damaged reference file from the snapshot index", "pack", no, "err", file.Damage)

	// A rebuild may find dead frames of deleted points between two entries, so each entry needs its
	// own reference.
	found, _, err := s.SearchEntries(ctx, Search{
		Packs:      map[uint32]bool{no: true},
		EveryEntry: true,
		Limit:      math.MaxInt,
	})
	if err != nil {
		return nil, err
	}
	return s.restoreReferences(no, found)
}

func (s *Store) readReferencesLocked(no uint32) (storepack.ReferenceFile, error) {
	state, err := s.Index.Packs.State(no)
	if err != nil || state.ReferencesEnd == 0 {
		return storepack.ReferenceFile{}, err
	}
	return s.PackStore.ReadReferences(no, state.ReferencesEnd)
}

// restoreReferences replaces a damaged reference file. It keeps the valid part, which may have
// grown during the search for found.
func (s *Store) restoreReferences(no uint32, found storepack.References) (storepack.References, error) {
	s.referencesMu.Lock()
	defer s.referencesMu.Unlock()

	file, err := s.readReferencesLocked(no)
	if err != nil || file.Damage == nil {
		return file.References, err
	}

	// After a crash, the old length must not be applied to the new file.
	if err := s.setReferencesEnd(no, index.ReferencesEndUnknown); err != nil {
		return nil, err
	}
	if err := s.Index.Sync(); err != nil {
		return nil, err
	}

	all := append(file.References, found...)
	end, err := s.PackStore.ReplaceReferences(no, all)
	if err != nil {
		return nil, err
	}
	return all, s.setReferencesEnd(no, end)
}

// Search selects blocks of index entries.
type Search struct {
	Packs      map[uint32]bool // the packs or objects that have the content
	Group      ident.GroupID   // zero for all groups
	EveryEntry bool            // a block is also listed if the next older entry has the same location
	Limit      int             // the search ends at about this number of references
	From       Cursor          // where it starts
}

// Cursor is a position among the index entries. The zero value is their start.
type Cursor struct {
	volume uint32
	slot   uint64
}

// SearchEntries reads the entries of committed points, and returns a reference for each selected
// block. next is where a further search must continue, or zero if this one has read the last entry.
func (s *Store) SearchEntries(ctx context.Context, q Search) (found storepack.References, next Cursor, err error) {
	groups := map[uint32]ident.GroupID{}
	err = s.Index.Volumes.All(func(g ident.GroupID, v index.Volume, entries bool) {
		if entries && v.Number >= q.From.volume && (q.Group.IsZero() || q.Group == g) {
			groups[v.Number] = g
		}
	})
	if err != nil {
		return nil, Cursor{}, err
	}

	for _, volume := range slices.Sorted(maps.Keys(groups)) {
		if volume != q.From.volume {
			q.From = Cursor{volume: volume}
		}

		newest, err := s.Index.Points.Newest(groups[volume])
		if err == nil {
			next, err = s.searchVolume(ctx, q, newest.Number, &found)
		}
		if IgnoreNoPoint(err) != nil {
			return nil, Cursor{}, err
		}
		if next != (Cursor{}) {
			break
		}
	}

	return found, next, ctx.Err()
}

// searchVolume searches the volume of q.From. It stops only between two slots, because a slot's
// entries are compared with each other.
func (s *Store) searchVolume(ctx context.Context, q Search, newest uint64, found *storepack.References) (next Cursor, err error) {
	var last index.Slot // the entry that waits to be compared with the next older one
	at := storepack.Address{Volume: q.From.volume}
	list := func(older *index.Slot) {
		for i, k := range last {
			if q.Packs[k.Loc.Pack] && (q.EveryEntry || older == nil || k.Loc != older[i].Loc) {
				at.Index = uint8(i)
				found.Add(at, storepack.BlockHead{Class: k.Class, Leaf: k.Leaf}, k.Loc.Ref, k.Loc.Block, k.Loc.Len/storepack.FrameBlocksMax)
			}

			if q.Packs[k.Base.Pack] && (older == nil || k.Base != older[i].Base) {
				s.addBase(found, storepack.Address{
					Volume: at.Volume,
					Point:  index.BasePoint,
					Slot:   at.Slot,
					Index:  uint8(i),
				}, &k)
			}
		}
	}

	err = s.Index.Each(q.From.volume, q.From.slot, func(slot, number uint64, entry *index.Slot) bool {
		s.Searched.Add(1)

		switch {
		case number > newest:
			return true
		case slot == at.Slot:
			list(entry)
		case len(*found) >= q.Limit:
			next = Cursor{q.From.volume, slot}
			return false
		default:
			list(nil)
		}

		last, at.Slot, at.Point = *entry, slot, number
		return ctx.Err() == nil
	})

	list(nil)
	return next, err
}

// addBase adds a reference for the base of a delta, unless neither of their frames can be read for
// its leaf.
func (s *Store) addBase(found *storepack.References, at storepack.Address, k *index.Block) {
	_, baseLeaf, err := readBase(k.Base, s.readFrame)
	if err != nil {
		f, err := s.readFrame(k.Loc.Ref)
		if err != nil || int(k.Loc.Block) >= len(f.Deltas) {
			return
		}
		baseLeaf = f.Deltas[k.Loc.Block].Base
	}
	found.Add(at, storepack.BlockHead{Class: k.Class, Leaf: baseLeaf}, k.Base.Ref, k.Base.Block, k.Base.Len/storepack.FrameBlocksMax)
}
