package codec

import (
	"bytes"
	"slices"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/pack"
)

// Whole slots of new large data can be sent in bulk packs instead of wire packs. Each slot is
// compressed by itself, and a node stores the result as it is. The slots are not searched for short
// copies and are not part of the results stream, which costs bytes on the link. The node verifies
// bulk packs, so the encoder does not.

// bulkFrameType is the first frame type whose readers accept bulk packs.
const bulkFrameType = 7

const (
	bulkStretchMin = 1 << 20 // bytes that a piece must write to a volume; fewer do not justify a file on every node
	bulkSampleStep = 4       // slots for which one sample is looked up in the index
	bulkCopyMin    = 2 << 10 // a match of this length in a sample keeps the slots out of bulk packs
	bulkSampleRead = 4       // locations that one sample may read
)

// bulkState is the bulk pack that a job is filling. It is part of the workspace.
type bulkState struct {
	on      bool            // the current stretch may use bulk packs
	volume  pack.BulkVolume // of the stretch
	open    []byte          // empty: no pack is open
	frames  int             // in open
	repeats repeats         // the blocks of the piece that were chosen for bulk packs
}

// startBulk decides whether the stretch s may use bulk packs.
func (j *job) startBulk(s stretch) {
	c, e := &j.changes[s.change], j.enc
	j.bulk.on = (e.effort.Bulk || e.opt.AlwaysBulk) && e.frameType >= bulkFrameType && s.pass == passData && j.piece.bulk() && !c.Whole &&
		j.sensitivityOf(c) != Thorough && e.opt.Recorder == nil && !e.opt.TryAll

	if !j.bulk.on {
		return
	}

	var written int64
	for _, x := range c.Within(s.off, s.end) {
		if !x.Zero {
			written += min(x.Off+x.Len, s.end) - max(x.Off, s.off)
		}
	}

	j.bulk.on, j.bulk.volume = written >= bulkStretchMin, pack.BulkVolumeOf(c.target())
}

// windowEnd moves the end of the window [at, end) back to a slot boundary if the slot would
// otherwise be divided. more means that further blocks follow.
func (b *bulkState) windowEnd(at, end int64, more bool) int64 {
	if aligned := end - end%pack.SlotBytes; b.on && more && aligned > at {
		return aligned
	}
	return end
}

// markBulk marks the blocks of w that go into bulk packs.
func (j *job) markBulk(i int, w *window) {
	if !j.bulk.on {
		return
	}

	first := int(-w.off & (pack.SlotBytes - 1))
	if j.frame.empty() && len(j.frame.fresh) > 0 { // a wire frame must list the epoch's volumes for the later pieces
		first += pack.SlotBytes
	}

	end := int(min(int64(len(w.new)), j.changes[i].Size-w.off))
	end -= int((w.off + int64(end)) % pack.SlotBytes)
	for a := first; a < end; {
		b := min(end, a+bulkSampleStep*pack.SlotBytes)
		if found := j.matcher.sampleCopy(w, a, end); found.n > 0 {
			for at := a; at > max(first, found.at); at -= pack.SlotBytes { // the copy may begin in slots that are already marked
				for k := range pack.SlotBlocks {
					w.blocks[at/blockSize-1-k].bulk = false
				}
			}
			a = max(b, a+(found.at+found.n-a+pack.SlotBytes-1)/pack.SlotBytes*pack.SlotBytes)
			continue
		}

		for ; a < b; a += pack.SlotBytes {
			j.markSlot(i, w, a)
		}
	}
}

// markSlot marks the slot at a in w if all of its blocks are new large data.
func (j *job) markSlot(i int, w *window, a int) {
	blocks, repeated := w.blocks[a/blockSize:][:pack.SlotBlocks], 0
	for k := range blocks {
		b := &blocks[k]
		if b.class != classify.LargeData || b.unchanged || b.deduplicated {
			return
		}
		_, inBulk := j.bulk.repeats.find(b.after)
		if _, inResults := j.matcher.repeats.find(b.after); inBulk || inResults {
			repeated++
		}
	}

	if repeated >= pack.SlotBlocks/2 {
		return
	}
	if _, n := poison.Find(j.changes[i].Volume, w.new[a:][:pack.SlotBytes]); n > 0 { // a node finds poison only in wire packs
		return
	}

	for k := range blocks {
		blocks[k].bulk = true
		j.bulk.repeats.add(blocks[k].after, 0)
	}
}

// sampleCopy looks up a sample of w that starts at a, and returns a match of at least bulkCopyMin
// bytes that ends at or before end, or a zero match. The sample is long enough to contain an
// indexed sub-block of any content, at any alignment.
func (m *matcher) sampleCopy(w *window, a, end int) match {
	if m.index == nil {
		return match{}
	}

	sub := m.index.sub
	stop := min(end, a+(rawLearned+1)*sub)
	m.reads = 0

	for at := a; at+sub <= stop; at += anchorStep - sub {
		m.anchors.search(w.new[at:min(stop, at+anchorStep)], at, sub)
		m.anchors.sink = m.index.preload(m.anchors.list)
		for _, x := range m.anchors.list {
			if found := m.lookup(m.index, w, x, 0, end); found.n >= bulkCopyMin {
				return found
			}
			if m.reads >= bulkSampleRead {
				return match{}
			}
		}
	}

	return match{}
}

// writeBulk adds the blocks [from, to) of w, which are whole slots, to bulk packs.
func (j *job) writeBulk(i int, w *window, from, to int) {
	c, s := &j.changes[i], &j.summary.Volumes[i]
	a, b := from*blockSize, to*blockSize
	wire, raw := 0, 0
	for at := a; at < b; at += pack.SlotBytes {
		n, compressed := j.writeSlot(w, at)
		if wire += n; !compressed {
			raw += pack.SlotBytes
		}
	}

	encoding, every := EncodedLiteral, fastLearned
	if raw > (b-a)/2 {
		encoding, every = EncodedRaw, rawLearned
		s.Scrambled += scrambledIn(c, w, a, b)
	}

	off := w.off + int64(a)
	j.learn(c.Volume, off, w.new[a:b], every)
	s.Counts[classify.LargeData].Chunks++
	n := &s.Encodings[classify.LargeData][encoding]
	n.Chunks, n.Bytes = n.Chunks+1, n.Bytes+uint64(b-a)
	j.addCost(&j.summary, share{w.volume, classify.LargeData, encoding}, uint64(wire))

	j.traits, j.answer = j.features(i, passData, w, from, to, a, b, true), engine.SearchPlain
	j.decided(c.Volume, off, b-a, w.blocks[from:to], encoding, nil, [numColumns]int{})
	d := j.decisions[len(j.decisions)-1] // its cost is known, unlike that of the open frame's chunks
	d.out, j.decisions = int64(wire), j.decisions[:len(j.decisions)-1]
	j.priced = append(j.priced, d)
	j.update.spending = append(j.update.spending, spending{spentKey{d.volume, d.off, int64(d.n), d.class}, spentSum{d.changed, d.out}})
}

// writeSlot appends the frame for the slot at a in w to the open bulk pack or a new one, and
// returns the bytes that it has added.
func (j *job) writeSlot(w *window, a int) (n int, compressed bool) {
	k, content := &j.bulk, w.new[a:][:pack.SlotBytes]
	if k.frames == pack.BulkFramesMax || len(k.open)+pack.BulkHeadBytesMax+s2.MaxEncodedLen(pack.SlotBytes) > pack.MaxBytes {
		j.closeBulk()
	}

	before := len(k.open)
	if before == 0 {
		k.open = pack.AppendHeader(*pack.Buffers.Get(0), pack.Bulk)
	}

	var leaves [pack.SlotBlocks]leaf.Leaf
	for i := range leaves {
		leaves[i] = w.blocks[a/blockSize+i].after
	}

	at := len(k.open)
	head := pack.BeginBulkFrame(k.open, k.volume, uint64(w.off+int64(a))/pack.SlotBytes, &leaves)
	var typ uint8
	k.open, typ = appendSlot(head, content, j.enc.effort.linkBound())
	pack.EndFrame(k.open, at, typ)
	k.frames++
	return len(k.open) - before, typ != pack.BulkRaw
}

// appendSlot appends the content of a slot to b, compressed if that saves an eighth, and returns
// the frame type. b must have space for S2's worst case.
func appendSlot(b, content []byte, zstd bool) ([]byte, uint8) {
	limit := len(b) + len(content) - len(content)/8
	if zstd {
		if out := appendZstd(b, content, engine.SqueezeLow); len(out) <= limit {
			return out, pack.BulkZstd
		}
	} else if n := len(s2.Encode(b[len(b):cap(b)], content)); len(b)+n <= limit {
		return b[:len(b)+n], pack.BulkS2
	}
	return append(b, content...), pack.BulkRaw
}

// closeBulk adds the open bulk pack, if there is one, to the packs of the piece.
func (j *job) closeBulk() {
	k := &j.bulk
	if len(k.open) == 0 {
		return
	}
	p := pack.Pack{Ref: refOf(k.open), Bytes: k.open, Pooled: len(k.open) >= pack.PooledMin}
	if !p.Pooled {
		p.Bytes = bytes.Clone(k.open)
		pack.Buffers.Put(&k.open)
	}
	j.packs, k.open, k.frames = append(j.packs, p), nil, 0
}

// copyEpochMin is the size of an epoch from which new programs are taken for part of a large copy.
const copyEpochMin = 48 << 20

// copiedIn reports whether the open chunk is unknown content that a large copy writes to empty
// blocks, while the link is not known to be the bottleneck. That is typical of the first epoch of a
// first sync. Approximate copies of the old zeroes would triple its processor time, and save only a
// few percent.
func (j *job) copiedIn(matches []match) bool {
	return j.written >= copyEpochMin && j.sensitivity == Balanced && !j.effort().linkBound() && j.traits[engine.RunFresh] == 1 &&
		!slices.ContainsFunc(matches, fromOld)
}
