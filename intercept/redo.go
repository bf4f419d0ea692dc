package intercept

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/leaf"
)

// A block that an epoch overwrites only in part keeps some bytes of the base. While the block is
// being written, its leaf cannot verify it: a crash may leave the old content, the new content, or
// sectors of both. Before the epoch's first write to the base, the future leaves of such blocks are
// therefore made durable in a redo file. After a crash, a block must either match its old leaf, or
// match the new one once the epoch's records are applied again. Anything else is damage, which
// would otherwise become part of the new content.
//
// The redo file also records which epochs were destaged together. A block that only their
// combination overwrites completely may hold anything until they are destaged together again.

// partialBlocks lists the partly overwritten blocks of one volume while a layer is being destaged.
// The overwritten bytes are read from the log, so only the rest of each block needs to be intact.
type partialBlocks struct {
	content *contentReader
	number  uint32
	layer   *layer
	blocks  []redoBlock // in order
}

// verifies reports whether a block that does not match e is in h and matches its future leaf once
// the layer's writes are applied to data. h may be nil.
func (h *partialBlocks) verifies(b *base, block int64, data []byte, e leaf.Entry) bool {
	if h == nil || e.Bad() {
		return false
	}

	i, ok := slices.BinarySearchFunc(h.blocks, block, func(x redoBlock, block int64) int { return cmp.Compare(x.block, block) })
	if !ok {
		return false
	}

	p := slices.Clone(data)
	off := block * leaf.BlockSize
	for _, e := range h.layer.sealed(h.number).Append(nil, off, off+leaf.BlockSize) {
		if h.content.readEntry(e, p[e.Off-off:e.End()-off]) != nil {
			return false
		}
	}

	return b.hasLeaf(h.blocks[i].leaf, block, p)
}

// prepareRedo finds the blocks that l overwrites in part and durably stores their future leaves.
func (d *baseWriter) prepareRedo(l *layer) error {
	d.redo, d.partials, d.preparingRedo = redo{end: l.end}, nil, true
	defer func() { d.preparingRedo = false }()

	for i := range l.after.volumes {
		info := &l.after.volumes[i]
		b, sealed := d.bases.get(info.Number), l.sealed(info.Number)
		from := len(d.redo.blocks)

		var err error
		forEachPartialBlock(sealed, info.Size, func(block int64) bool {
			off := block * leaf.BlockSize
			p := d.buf[:leaf.BlockSize]
			entries := sealed.Append(nil, off, min(off+leaf.BlockSize, info.Size))
			if err = d.fill(b, p, off, info.Size, entries); err != nil {
				return false
			}

			x := redoBlock{number: info.Number, block: block, leaf: b.leafOf(block, p)}
			if len(d.bad) > 0 {
				x.leaf = leaf.Bad
			}

			d.redo.blocks = append(d.redo.blocks, x)
			return true
		})

		if err != nil {
			return fmt.Errorf("volume %q: %w", info.Name, err)
		}

		if n := len(d.redo.blocks); n > from {
			d.partials = append(d.partials, &partialBlocks{
				content: d.content,
				number:  info.Number,
				layer:   l,
				blocks:  d.redo.blocks[from:n:n],
			})
		}
	}

	if len(d.redo.blocks) == 0 && !l.merged {
		return nil
	}

	for _, h := range d.partials {
		d.bases.get(h.number).setPartial(h)
	}

	return latchSync(d.log, d.redoFiles.store(&d.redo))
}

// forEachPartialBlock calls fn, in order, for each block below size that m covers only in part,
// until fn returns false. A short last block always counts as partial, because the volume may grow,
// and after a crash the epoch may be destaged together with that resize.
func forEachPartialBlock(m *extent.Sealed, size int64, fn func(block int64) bool) {
	last, covered := int64(-1), int64(0) // covered counts the bytes of block last
	flush := func() bool { return last < 0 || covered >= leaf.BlockSize || fn(last) }
	for e := range m.All() {
		for at, end := e.Off, min(e.End(), size); at < end; {
			block := at / leaf.BlockSize
			if at%leaf.BlockSize == 0 && end-at >= 2*leaf.BlockSize { // in the middle of a long entry
				if !flush() {
					return
				}
				last, covered = (end-leaf.BlockSize)/leaf.BlockSize, leaf.BlockSize
				if at = end / leaf.BlockSize * leaf.BlockSize; at == end {
					continue
				}
				block = at / leaf.BlockSize
			}

			if block != last {
				if !flush() {
					return
				}
				last, covered = block, 0
			}

			n := min(end, (block+1)*leaf.BlockSize) - at
			covered += n
			at += n
		}
	}

	flush()
}

// setPartial tells readers which blocks may be partly written. nil means none.
func (b *base) setPartial(h *partialBlocks) {
	b.writing.Lock()
	defer b.writing.Unlock()
	b.partial = h
}

// of returns the layers that r applies to. The result is empty if the checkpoint already includes
// them.
func (r *redo) of(layers []*layer) []*layer {
	n := 0
	for n < len(layers) && layers[n].end != 0 && layers[n].end <= r.end {
		n++
	}
	return layers[:n]
}

// finishRedo repairs each block of r that does not match its stored leaf, by reapplying the records
// of the layers up to r.end. A block that then does not match its future leaf is marked as damaged.
// The result is durable on return.
func (d *baseWriter) finishRedo(r *redo, layers []*layer) error {
	run := r.of(layers)
	changed := make(map[uint32]bool)
	for _, x := range r.blocks {
		if len(run) == 0 {
			break
		}

		b := d.bases.get(x.number)
		if b == nil {
			continue
		}

		did, err := d.finishBlock(b, x, run)
		if err != nil {
			return err
		}
		if did {
			changed[x.number] = true
		}
	}

	for number := range changed {
		if err := d.bases.get(number).syncLeaves(); err != nil {
			return err
		}
	}

	if len(changed) == 0 {
		return nil
	}
	return d.shadows.ledger.refresh()
}

// finishBlock repairs one block and reports whether that was necessary.
func (d *baseWriter) finishBlock(b *base, x redoBlock, run []*layer) (bool, error) {
	b.writing.Lock()
	defer b.writing.Unlock()

	off := x.block * leaf.BlockSize
	p := make([]byte, leaf.BlockSize)
	if err := b.readBlocks(p, off); unreadable(err) && (x.leaf == leaf.Bad || b.imageOnline(d.dir) && unreadable(b.readBlocks(p, off))) {
		return false, nil // the next destage attempt handles the bad sector
	} else if err != nil {
		return false, fmt.Errorf("base at %d: %w", off, err)
	}

	var entry [1]leaf.Entry
	if err := b.leaves.Load(entry[:], x.block); err != nil {
		return false, err
	}
	if entry[0].Bad() || b.matches(entry[0], x.block, p) {
		return false, nil
	}

	end := off
	for _, l := range run {
		for _, e := range l.sealed(x.number).Append(nil, off, off+leaf.BlockSize) {
			// The content of a damaged record does not lead to the future leaf.
			if err := d.content.readEntry(e, p[e.Off-off:e.End()-off]); err != nil && !d.logDamaged(err) {
				return false, err
			}
			end = max(end, e.End())
		}
	}

	after := b.leafOf(x.block, p)
	if !b.hasLeaf(x.leaf, x.block, p) {
		d.logger.Error("a block of the base was only partly written; it stays unreadable until it is completely overwritten", "volume", b.id, "offset", off)
		after = leaf.Bad
	} else if err := b.redoWrite(p[:end-off], off); err != nil {
		return false, err
	}

	return true, b.leaves.Store([]leaf.Leaf{after}, x.block)
}

// redoWrite durably writes the start of a block, up to its last new byte.
func (b *base) redoWrite(p []byte, off int64) error {
	if err := b.repairFileLocked(p, off); err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return b.sync()
}

// finishAttempt repairs the blocks that an earlier attempt to write l may have left partly written.
func (d *baseWriter) finishAttempt(l *layer) error {
	if d.redo.end != l.end {
		return nil
	}
	return latchSync(d.log, d.finishRedo(&d.redo, []*layer{l}))
}

// clearPartial tells readers that no block is partly written any more.
func (d *baseWriter) clearPartial() {
	for _, h := range d.partials {
		if b := d.bases.get(h.number); b != nil {
			b.setPartial(nil)
		}
	}
}

// resume repairs the blocks that the previous process may have been writing. It returns layers, in
// which those that the process was destaging together are merged.
func (d *baseWriter) resume(layers []*layer) ([]*layer, error) {
	r, err := d.redoFiles.load()
	if r == nil || err != nil {
		return layers, err
	}
	if err := d.finishRedo(r, layers); err != nil {
		return nil, err
	}
	if run := r.of(layers); len(run) > 1 {
		layers = slices.Insert(layers[len(run):], 0, mergeLayers(run))
	}
	return layers, nil
}
