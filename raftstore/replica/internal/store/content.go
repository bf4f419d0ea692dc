package store

import (
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// ReadFrame returns a verified frame, as storepack.Store.Read does.
type ReadFrame func(storepack.Ref) (*storepack.Frame, error)

// BlockData returns the leaf.BlockSize bytes of a non-zero block. The caller must not modify them.
func (s *Store) BlockData(k *index.Block) ([]byte, error) { return s.Content(k, s.readFrame) }

// readFrame reads through the cache, and notes a damaged pack.
func (s *Store) readFrame(ref storepack.Ref) (*storepack.Frame, error) {
	f, err := s.PackStore.Read(ref)
	if err != nil {
		s.DamagedPacks.Note(ref.Pack, err)
	}
	return f, err
}

// Content is like BlockData, but gets the block's frame, and that of its base, from read.
func (s *Store) Content(k *index.Block, read ReadFrame) ([]byte, error) {
	if !k.IsDelta() {
		return storedBytes(k, read)
	}
	p := make([]byte, leaf.BlockSize)
	return p, s.applyDelta(p, k, read, read)
}

// storedBytes returns the whole block or the delta at k.Loc, after checking that the frame has the
// expected leaf at that position.
func storedBytes(k *index.Block, read ReadFrame) ([]byte, error) {
	f, err := read(k.Loc.Ref)
	if err != nil {
		return nil, err
	}
	i := int(k.Loc.Block)
	if i >= len(f.Blocks) || f.Blocks[i].Leaf != k.Leaf || f.HasDeltas() != k.IsDelta() {
		return nil, fmt.Errorf("%w: pack %d at %d: block %d is not the one with leaf %016x", storepack.ErrDamaged, k.Loc.Pack,
			k.Loc.At, i, uint64(k.Leaf))
	}
	return f.Block(i), nil
}

// readBase returns the content and the leaf of a whole block.
func readBase(at index.Loc, read ReadFrame) ([]byte, leaf.Leaf, error) {
	f, err := read(at.Ref)
	if err != nil {
		return nil, 0, err
	}
	if int(at.Block) >= len(f.Blocks) || f.HasDeltas() {
		return nil, 0, fmt.Errorf("%w: pack %d at %d has no whole block %d", storepack.ErrDamaged, at.Pack, at.At, at.Block)
	}
	return f.Block(int(at.Block)), f.Blocks[at.Block].Leaf, nil
}

// applyDelta fills p with a block that is stored as a delta.
func (s *Store) applyDelta(p []byte, k *index.Block, deltas, bases ReadFrame) error {
	delta, err := storedBytes(k, deltas)
	if err != nil {
		return err
	}
	base, _, err := readBase(k.Base, bases)
	if err != nil {
		return err
	}
	return storepack.ApplyDelta(p, base, delta, k.Leaf, s.Opt.LeafKeys)
}

// slotReader reads the blocks of one slot, and keeps the last frame of whole blocks.
type slotReader struct {
	s     *Store
	ref   storepack.Ref
	frame *storepack.Frame
}

func (r *slotReader) holds(ref storepack.Ref) bool { return r.frame != nil && r.ref == ref }

func (r *slotReader) readFrame(ref storepack.Ref) (_ *storepack.Frame, err error) {
	if !r.holds(ref) {
		r.ref = ref
		r.frame, err = r.s.readFrame(ref)
	}
	return r.frame, err
}

// read fills p with the bytes of a block from offset from on.
func (r *slotReader) read(k *index.Block, p []byte, from int) error {
	if k.IsDelta() && len(p) == leaf.BlockSize {
		return r.s.applyDelta(p, k, r.s.readFrame, r.readFrame)
	}
	data, err := r.s.Content(k, r.readFrame)
	if err == nil {
		copy(p, data[from:])
	}
	return err
}
