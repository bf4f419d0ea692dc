package intercept

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/leaf"
)

// A block that an epoch overwrites in part keeps bytes of the base. While it is being written its leaf says nothing: a
// crash may leave the old content, the new, or sectors of both. So before an epoch's first write to the base, the leaves
// that such blocks are going to have are made durable in the file redo. After a crash a block must have the old leaf, or
// the new one once the epoch's records are applied to it again; anything else is damage, which would otherwise become
// part of the new content. The file also says which epochs were destaged as one: blocks that only all of them together
// overwrite wholly may hold anything until that is done again.

// partialBlocks is what of a volume is being written. The parts that an epoch overwrites are read from the log, so that only the
// rest of such a block must check.
type partialBlocks struct {
	content *contentReader
	number  uint32
	layer   *layer
	blocks  []redoBlock // in order
}

// verifies reports whether data, the content of a block whose leaf is not e's, is one that is being written, of which all
// that is kept is right. h may be nil.
func (h *partialBlocks) verifies(block int64, data []byte, e leaf.Entry) bool {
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
	return leaf.Of(p) == h.blocks[i].leaf
}

// prepareRedo finds the blocks that l overwrites in part and makes what they are going to be durable.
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
			x := redoBlock{number: info.Number, block: block, leaf: leaf.Of(p)}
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
			d.partials = append(d.partials, &partialBlocks{content: d.content, number: info.Number, layer: l, blocks: d.redo.blocks[from:n:n]})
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

// forEachPartialBlock calls fn for each block below size of which m holds a part but not all, in order, until fn returns false. A short last block is
// always among them: the volume may grow, and after a crash the epoch be destaged as one with that.
func forEachPartialBlock(m *extent.Sealed, size int64, fn func(block int64) bool) {
	last, covered := int64(-1), int64(0) // of block last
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

// setPartial says what is being written; nil: nothing.
func (b *base) setPartial(h *partialBlocks) {
	b.writing.Lock()
	defer b.writing.Unlock()
	b.partial = h
}

// of returns those of layers that r is about; none: they reached the checkpoint.
func (r *redo) of(layers []*layer) []*layer {
	n := 0
	for n < len(layers) && layers[n].end != 0 && layers[n].end <= r.end {
		n++
	}
	return layers[:n]
}

// finishRedo brings every block of r that is neither old nor new to what it was to become, by the records of layers up
// to r.end, and marks those as damaged that do not get there. Durable on return.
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
	return nil
}

// finishBlock finishes one block, and reports whether it had to.
func (d *baseWriter) finishBlock(b *base, x redoBlock, run []*layer) (bool, error) {
	b.writing.Lock()
	defer b.writing.Unlock()
	off := x.block * leaf.BlockSize
	p := make([]byte, leaf.BlockSize)
	if err := b.readBlocks(p, off); unreadable(err) && x.leaf == leaf.Bad {
		return false, nil // it was before the try; the next one deals with it
	} else if err != nil {
		return false, fmt.Errorf("base at %d: %w", off, err)
	}
	var entry [1]leaf.Entry
	if err := b.leaves.Load(entry[:], x.block); err != nil {
		return false, err
	}
	if entry[0].Bad() || entry[0].Matches(leaf.Of(p)) {
		return false, nil
	}
	end := off
	for _, l := range run {
		for _, e := range l.sealed(x.number).Append(nil, off, off+leaf.BlockSize) {
			if err := d.content.readEntry(e, p[e.Off-off:e.End()-off]); err != nil {
				return false, err
			}
			end = max(end, e.End())
		}
	}
	after := leaf.Of(p)
	if after != x.leaf {
		d.logger.Error("a block of the base that was being written is neither old nor new; it stays unreadable until all of it is written", "volume", b.id, "offset", off)
		after = leaf.Bad
	} else if err := b.redoWrite(p[:end-off], off); err != nil {
		return false, err
	}
	return true, b.leaves.Store([]leaf.Leaf{after}, x.block)
}

// redoWrite writes the head of a block, up to the last byte that is new; durable on return.
func (b *base) redoWrite(p []byte, off int64) error {
	if _, err := b.file.WriteAt(p, off); err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return b.sync()
}

// finishAttempt finishes the blocks that an earlier try to write l may have left half written.
func (d *baseWriter) finishAttempt(l *layer) error {
	if d.redo.end != l.end {
		return nil
	}
	return latchSync(d.log, d.finishRedo(&d.redo, []*layer{l}))
}

// clearPartial tells readers that no block is half written any more.
func (d *baseWriter) clearPartial() {
	for _, h := range d.partials {
		if b := d.bases.get(h.number); b != nil {
			b.setPartial(nil)
		}
	}
}

// resume finishes the blocks that the last process may have been writing, and returns the layers with those merged that it
// destaged as one.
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
