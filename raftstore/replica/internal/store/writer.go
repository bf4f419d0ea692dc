package store

import (
	"bytes"
	"cmp"
	"errors"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Writer copies live blocks into new frames, for compaction or for an upload. It leaves out the
// blocks whose content is already stored. It is not safe for concurrent use.
type Writer struct {
	Builder storepack.Builder
	Copies  Copies       // nil: every block is written
	Deltas  *DeltaWriter // nil: deltas are written as whole blocks

	Placed []Placement // the whole blocks that were added since Reset
	Damage error       // the first reason why a block could not be read, and was skipped

	s          *Store
	reader     *storepack.Reader
	unreadable map[storepack.Ref]error // a frame fails for all of its blocks or for none
	byLoc      map[index.Loc]int       // the first of Placed with each old location
	byLeaf     map[leaf.Leaf]int       // the last of Placed that was written with each leaf
	resolved   int                     // the number of Placed that Resolve has seen
	last       storepack.Address       // of the slot that was added to Builder last
}

// Placement is a block with its new location.
type Placement struct {
	Block
	To     index.Loc // valid after Writer.Resolve
	Shared bool      // the block was not written, and needs a reference

	original int                // if Shared is set and To is not yet, the Placement with the content
	position storepack.Position // if Shared is not set, the block's place in the Builder
}

// NewWriter returns a Writer, which must be closed.
func (s *Store) NewWriter() *Writer {
	return &Writer{
		s:          s,
		reader:     s.PackStore.NewReader(),
		unreadable: map[storepack.Ref]error{},
		byLoc:      map[index.Loc]int{},
		byLeaf:     map[leaf.Leaf]int{},
	}
}

// Close releases the Writer.
func (w *Writer) Close() { w.reader.Close() }

// Add adds the result of one call of LiveBlocks.
func (w *Writer) Add(blocks []Block) error {
	var written []storepack.Block
	first := len(w.Placed)

	for _, k := range blocks {
		if k.IsZero() {
			written = append(written, storepack.Block{Index: k.Index})
			continue
		}

		data, err := w.addBlock(k)
		switch {
		case IsDamage(err):
			w.Damage = cmp.Or(w.Damage, err)
		case err != nil:
			return err
		case data != nil:
			written = append(written, storepack.Block{Index: k.Index, Class: k.Class, Leaf: k.Leaf, Data: data})
		}
	}

	if len(written) > 0 {
		w.write(blocks[0].Address, written, w.Placed[first:])
	}
	if w.Deltas != nil {
		w.Deltas.endSlot()
	}
	return nil
}

// addBlock places a non-zero block, and returns its content if that must be written whole.
func (w *Writer) addBlock(k Block) ([]byte, error) {
	if k.IsDelta() && w.Deltas != nil {
		return nil, w.Deltas.keep(k, w.noting(w.reader.Read))
	}

	data, err := w.source(&k.Block)
	if err != nil {
		return nil, err
	}

	p, err := w.place(k, data)
	switch {
	case err != nil:
		return nil, err
	case p.Shared:
		data = nil
	case w.Deltas != nil && w.Deltas.convert(k, data, w.reader.Read, w.s.Opt.LeafKeys) > 0:
		delete(w.byLoc, k.Loc) // no other block can share a delta
		delete(w.byLeaf, k.Leaf)
		return nil, nil
	}

	w.Placed = append(w.Placed, p)
	return data, nil
}

// addSlot adds the blocks of the slot at a to b. last is the address of the previous slot, and is
// updated.
func addSlot(b *storepack.Builder, last *storepack.Address, a storepack.Address, blocks []storepack.Block) storepack.Position {
	if a.Volume != last.Volume || a.Point != last.Point || a.Slot <= last.Slot {
		b.Start(a.Volume, a.Point)
	}
	*last = a
	return b.Add(a.Slot, blocks)
}

func (w *Writer) write(a storepack.Address, blocks []storepack.Block, placed []Placement) {
	position := addSlot(&w.Builder, &w.last, a, blocks)
	for i := range placed {
		if !placed[i].Shared {
			placed[i].position = position
			position.First++
		}
	}
}

// source reads a block that is being rewritten. A block of an object may come from the node's cache
// of the bucket.
func (w *Writer) source(k *index.Block) ([]byte, error) {
	if storepack.IsShared(k.Loc.Pack) {
		return w.read(k, w.s.PackStore.Read)
	}
	return w.read(k, w.reader.Read)
}

func (w *Writer) read(k *index.Block, read ReadFrame) ([]byte, error) {
	return w.s.Content(k, w.noting(read))
}

// noting returns a ReadFrame that remembers the frames for which read has failed.
func (w *Writer) noting(read ReadFrame) ReadFrame {
	return func(ref storepack.Ref) (*storepack.Frame, error) {
		if err := w.unreadable[ref]; err != nil {
			return nil, err
		}
		f, err := read(ref)
		if err != nil {
			w.unreadable[ref] = err
		}
		return f, err
	}
}

// Skipped reports whether a read of the frame has failed, so that some of its blocks may be missing
// from Placed.
func (w *Writer) Skipped(ref storepack.Ref) bool { return w.unreadable[ref] != nil }

// place decides whether the next block of Placed is written or shared. Blocks with the same old
// location get the same new one, because index.Relocator cannot tell them apart.
func (w *Writer) place(k Block, data []byte) (Placement, error) {
	if w.Copies == nil {
		return Placement{Block: k}, nil
	}
	if i, seen := w.byLoc[k.Loc]; seen {
		return Placement{Block: k, Shared: true, original: i}, nil
	}

	w.byLoc[k.Loc] = len(w.Placed)

	at, wanted := w.Copies[k.Leaf]
	if at != (index.Loc{}) {
		stored, err := w.read(&index.Block{Leaf: k.Leaf, Loc: at}, w.reader.Read)
		if errors.Is(err, storepack.ErrUnreachable) {
			return Placement{}, err
		}
		if bytes.Equal(stored, data) {
			return Placement{Block: k, Shared: true, To: at}, nil
		}
		w.s.NoteDamage(err)
		w.Copies[k.Leaf] = index.Loc{}
	}

	if i, seen := w.byLeaf[k.Leaf]; seen && wanted {
		if other, err := w.source(&w.Placed[i].Block.Block); err == nil && bytes.Equal(other, data) {
			return Placement{Block: k, Shared: true, original: i}, nil
		}
	}

	w.byLeaf[k.Leaf] = len(w.Placed)
	return Placement{Block: k}, nil
}

// Resolve completes Placed, given the locations of the frames that were added to Builder since the
// previous call.
func (w *Writer) Resolve(frames []storepack.Ref) {
	for ; w.resolved < len(w.Placed); w.resolved++ {
		switch p := &w.Placed[w.resolved]; {
		case !p.Shared:
			p.To = index.Loc{Ref: frames[p.position.Frame], Block: p.position.First}
			w.Copies.offer(p.Leaf, p.To)
		case p.To == (index.Loc{}):
			p.To = w.Placed[p.original].To
		}
	}
}

// References returns the references for the shared blocks in Placed. It must follow Resolve.
func (w *Writer) References() (list storepack.References) {
	for _, p := range w.Placed {
		if p.Shared {
			list.Add(p.Address, storepack.BlockHead{Class: p.Class, Leaf: p.Leaf}, p.To.Ref, p.To.Block, p.Bytes)
		}
	}
	return list
}

// Reset empties Placed. It must follow Resolve.
func (w *Writer) Reset() {
	w.Placed, w.resolved = w.Placed[:0], 0
	clear(w.byLoc)
	clear(w.byLeaf)
	if w.Deltas != nil {
		w.Deltas.reset()
	}
}
