package store

import (
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Base is a whole block against which a later version at its address may be stored.
type Base struct {
	Loc    index.Loc // zero if there is none
	Deltas int       // the retained versions that already depend on it
}

// findCandidates chooses a base for each of the blocks in mask.
func findCandidates(blocks []Block, mask uint16, entries []index.Entry) {
	for i := range blocks {
		if k := &blocks[i]; mask>>k.Index&1 != 0 {
			k.candidate = baseBefore(entries, k.Index, k.Point)
		}
	}
}

// baseBefore returns the base for block i of a slot at a point: the previous version, or the base
// of that version.
func baseBefore(entries []index.Entry, i uint8, point uint64) (base Base) {
	var newer index.Loc
	for e := range entries {
		if entries[e].Number >= point {
			continue
		}

		k := &entries[e].Slot[i]
		if base.Loc == (index.Loc{}) {
			base.Loc = k.Locs()[index.Whole]
		}
		if !k.IsDelta() || k.Base != base.Loc {
			break
		}
		if k.Loc != newer {
			base.Deltas++
		}

		newer = k.Loc
	}

	return base
}

// divisor returns by how much a delta must be smaller than the whole block. Each delta repeats the
// changes of those before it, so a new base pays off once they add up to about a whole block.
func (b Base) divisor() int { return max(2, b.Deltas/2) }

// DeltaWriter is the part of a Writer that copies deltas and makes new ones.
type DeltaWriter struct {
	Builder storepack.Builder
	Placed  []DeltaPlacement // since Writer.Reset

	// Admit reports whether a block in a frame may become a delta, and keeps the pack of its base
	// in place if so.
	Admit func(frame storepack.Ref, basePack uint32) bool

	converted map[index.Loc]Base // by old location, the base for the next version
	bases     map[index.Loc]bool // of the new deltas
	pending   []storepack.Block  // of the current slot
	resolved  int
	last      storepack.Address
}

// DeltaPlacement is a block that was written as a delta.
type DeltaPlacement struct {
	Block
	To index.DeltaLoc // its Loc is valid after DeltaWriter.Resolve

	position storepack.Position
}

// keep adds a block that already is a delta. It does not read the base.
func (d *DeltaWriter) keep(k Block, read ReadFrame) error {
	delta, err := storedBytes(&k.Block, read)
	if err == nil {
		d.add(k, k.Base, storepack.Block{Data: delta, Base: k.baseLeaf})
	}
	return err
}

// convert adds a whole block as a delta, and returns the delta's size. It returns 0 if the block
// must stay whole, or would gain too little.
func (d *DeltaWriter) convert(k Block, data []byte, read ReadFrame, leafKeys *storepack.LeafKeys) int {
	base := k.candidate
	if next, isDelta := d.converted[base.Loc]; isDelta {
		base = next
	}

	usable := base.Loc != index.Loc{} && base.Loc != k.Loc && !d.bases[k.Loc]
	if !usable || !d.Admit(k.Loc.Ref, base.Loc.Pack) {
		return 0
	}

	content, baseLeaf, err := readBase(base.Loc, read)
	if err != nil {
		return 0 // a scrub deals with the base
	}

	delta := storepack.EncodeDelta(content, data, k.Leaf, leafKeys, base.divisor())
	if delta == nil {
		return 0
	}
	if d.converted == nil {
		d.converted, d.bases = map[index.Loc]Base{}, map[index.Loc]bool{}
	}

	d.converted[k.Loc] = Base{base.Loc, base.Deltas + 1}
	d.bases[base.Loc] = true
	d.add(k, base.Loc, storepack.Block{Data: delta, Base: baseLeaf})
	return len(delta)
}

func (d *DeltaWriter) add(k Block, base index.Loc, delta storepack.Block) {
	delta.Index = k.Index
	delta.Class, delta.Leaf = k.Class, k.Leaf
	d.pending = append(d.pending, delta)
	d.Placed = append(d.Placed, DeltaPlacement{Block: k, To: index.DeltaLoc{Base: base}})
}

// endSlot passes the deltas of one call of Writer.Add to the Builder.
func (d *DeltaWriter) endSlot() {
	if len(d.pending) == 0 {
		return
	}
	placed := d.Placed[len(d.Placed)-len(d.pending):]
	position := addSlot(&d.Builder, &d.last, placed[0].Address, d.pending)
	for i := range placed {
		placed[i].position = position
		position.First++
	}
	d.pending = d.pending[:0]
}

// Resolve is like Writer.Resolve.
func (d *DeltaWriter) Resolve(frames []storepack.Ref) {
	for ; d.resolved < len(d.Placed); d.resolved++ {
		p := &d.Placed[d.resolved]
		p.To.Loc = index.Loc{Ref: frames[p.position.Frame], Block: p.position.First}
	}
}

func (d *DeltaWriter) reset() {
	d.Placed, d.resolved = d.Placed[:0], 0
	d.converted, d.bases = nil, nil
}

// DeltaGain estimates the bytes that deltas would save for the result of one call of LiveBlocks. It
// adds nothing to w.
func (w *Writer) DeltaGain(blocks []Block) (bytes int64) {
	trial := DeltaWriter{Admit: w.Deltas.Admit}
	for _, k := range blocks {
		if k.candidate == (Base{}) {
			continue
		}
		data, err := w.source(&k.Block)
		if err != nil {
			continue
		}
		if n := trial.convert(k, data, w.reader.Read, w.s.Opt.LeafKeys); n > 0 {
			bytes += max(0, int64(k.Bytes)-int64(n))
		}
	}

	return bytes
}
