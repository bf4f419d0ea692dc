package codec

import (
	"bytes"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/replicate/pack"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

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

// startBulk decides whether a stretch may use bulk packs.
func (j *job) startBulk(part stretch) {
	change := &j.changes[part.change]
	options := &j.enc.opt

	// Bulk packs save processor time but cost bytes on the link. They are not used where every
	// search is wanted, or where the encoder's choices are examined.
	wanted := j.enc.effort.Bulk || options.AlwaysBulk
	possible := j.enc.frameType >= bulkFrameType && part.pass == passData
	examined := options.Recorder != nil || options.TryAll
	j.bulk.on = wanted && possible && j.piece.bulk() && !change.Whole &&
		j.sensitivityOf(change) != Thorough && !examined
	if !j.bulk.on {
		return
	}

	var written int64
	for _, x := range change.Within(part.off, part.end) {
		if !x.Zero {
			written += min(x.Off+x.Len, part.end) - max(x.Off, part.off)
		}
	}

	j.bulk.on = written >= bulkStretchMin
	j.bulk.volume = pack.BulkVolumeOf(change.target())
}

// windowEnd moves the end of the window [at, end) back to a slot boundary if the slot would
// otherwise be divided. more means that further blocks follow.
func (b *bulkState) windowEnd(at, end int64, more bool) int64 {
	if aligned := end - end%pack.SlotBytes; b.on && more && aligned > at {
		return aligned
	}
	return end
}

// markBulk marks the blocks of win that go into bulk packs.
func (j *job) markBulk(i int, win *window) {
	if !j.bulk.on {
		return
	}

	// Only whole slots within the volume qualify. A wire frame must list the epoch's new volumes
	// for the later pieces, so one slot is left for it if it would be empty.
	first := int(-win.off & (pack.SlotBytes - 1))
	if j.frame.empty() && len(j.frame.fresh) > 0 {
		first += pack.SlotBytes
	}

	end := int(min(int64(len(win.new)), j.changes[i].Size-win.off))
	end -= int((win.off + int64(end)) % pack.SlotBytes)

	// One sample decides for several slots. Content that can be copied stays in wire packs.
	for start := first; start < end; {
		stepEnd := min(end, start+bulkSampleStep*pack.SlotBytes)
		if found := j.matcher.sampleCopy(win, start, end); found.n > 0 {
			// The copy may begin in slots that are already marked, and may reach past this step.
			unmarkBulk(win, max(first, found.at), start)
			copiedSlots := (found.at + found.n - start + pack.SlotBytes - 1) / pack.SlotBytes
			start = max(stepEnd, start+copiedSlots*pack.SlotBytes)
			continue
		}

		for ; start < stepEnd; start += pack.SlotBytes {
			j.markSlot(i, win, start)
		}
	}
}

// unmarkBulk takes the slots of w that overlap [from, to) out of bulk packs. to is the start of a
// slot.
func unmarkBulk(w *window, from, to int) {
	for at := to; at > from; at -= pack.SlotBytes {
		for k := range pack.SlotBlocks {
			w.blocks[at/blockSize-1-k].bulk = false
		}
	}
}

// markSlot marks the slot at start in win if all of its blocks are new large data.
func (j *job) markSlot(i int, win *window, start int) {
	blocks := win.blocks[start/blockSize:][:pack.SlotBlocks]
	repeated := 0
	for k := range blocks {
		b := &blocks[k]
		if b.class != classify.LargeData || b.unchanged || b.deduplicated {
			return
		}

		_, inBulk := j.bulk.repeats.find(b.after)
		_, inResults := j.matcher.repeats.find(b.after)
		if inBulk || inResults {
			repeated++
		}
	}

	// A wire pack sends a repeated block as a short reference, which a bulk pack cannot do.
	if repeated >= pack.SlotBlocks/2 {
		return
	}

	// A node finds poison only in wire packs.
	if _, n := poison.Find(j.changes[i].Volume, win.new[start:][:pack.SlotBytes]); n > 0 {
		return
	}

	for k := range blocks {
		blocks[k].bulk = true
		j.bulk.repeats.add(blocks[k].after, 0)
	}
}

// sampleCopy looks up a sample of win that begins at start, and returns a match of at least
// bulkCopyMin bytes that ends at or before end, or a zero match. The sample is long enough to
// contain an indexed sub-block of any content, at any alignment.
func (m *matcher) sampleCopy(win *window, start, end int) match {
	if m.index == nil {
		return match{}
	}

	sub := m.index.sub
	stop := min(end, start+(rawLearned+1)*sub)
	m.reads = 0

	for at := start; at+sub <= stop; at += anchorStep - sub {
		m.anchors.search(win.new[at:min(stop, at+anchorStep)], at, sub)
		m.anchors.sink = m.index.preload(m.anchors.list)
		for _, x := range m.anchors.list {
			if found := m.lookup(m.index, win, x, 0, end); found.n >= bulkCopyMin {
				return found
			}
			if m.reads >= bulkSampleRead {
				return match{}
			}
		}
	}

	return match{}
}

// writeBulk adds the blocks [from, to) of win, which are whole slots, to bulk packs.
func (j *job) writeBulk(i int, win *window, from, to int) {
	change := &j.changes[i]
	summary := &j.summary.Volumes[i]
	start := from * blockSize
	end := to * blockSize
	wire := 0
	raw := 0
	for at := start; at < end; at += pack.SlotBytes {
		n, compressed := j.writeSlot(win, at)
		wire += n
		if !compressed {
			raw += pack.SlotBytes
		}
	}

	// The slots are accounted for as one chunk, with the encoding that most of them have.
	encoding := EncodedLiteral
	if raw > (end-start)/2 {
		encoding = EncodedRaw
		summary.Scrambled += scrambledIn(change, win, start, end)
	}

	off := win.off + int64(start)

	// The content is indexed, so that later writes can be sent as copies of it. S2 cannot compress
	// some tables, so a raw slot need not be random.
	if content := win.new[start:end]; encoding == EncodedRaw && scrambled(content) < uint64(len(content)/2) {
		j.learn(change.Volume, off, content, rawLearned)
	} else {
		j.learnHurried(change.Volume, off, content)
	}

	summary.Counts[classify.LargeData].Chunks++
	counts := &summary.Encodings[classify.LargeData][encoding]
	counts.Chunks++
	counts.Bytes += uint64(end - start)
	j.addCost(&j.summary, share{win.volume, classify.LargeData, encoding}, uint64(wire))

	j.traits = j.features(i, passData, win, from, to, start, end, true)
	j.answer = engine.SearchPlain
	j.decided(change.Volume, off, end-start, win.blocks[from:to], encoding, nil, [numColumns]int{})

	// The cost of this decision is known, unlike that of the open frame's chunks.
	j.priceLastDecision(int64(wire))
}

// priceLastDecision moves the newest decision to those whose cost on the link is known.
func (j *job) priceLastDecision(wire int64) {
	last := j.decisions[len(j.decisions)-1]
	last.out = wire
	j.decisions = j.decisions[:len(j.decisions)-1]
	j.priced = append(j.priced, last)

	key := spentKey{last.volume, last.off, int64(last.n), last.class}
	j.update.spending = append(j.update.spending, spending{key, spentSum{last.changed, last.out}})
}

// writeSlot appends the frame for the slot at start in win to the open bulk pack or a new one, and
// returns the bytes that it has added.
func (j *job) writeSlot(win *window, start int) (n int, compressed bool) {
	bulk := &j.bulk
	content := win.new[start:][:pack.SlotBytes]

	// The size of the frame is not known yet, so the pack must have space for the worst case.
	worstCase := pack.BulkHeadBytesMax + s2.MaxEncodedLen(pack.SlotBytes)
	if bulk.frames == pack.BulkFramesMax || len(bulk.open)+worstCase > pack.MaxBytes {
		j.closeBulk()
	}

	before := len(bulk.open)
	if before == 0 {
		bulk.open = pack.AppendHeader(*pack.Buffers.Get(0), pack.Bulk)
	}

	var leaves [pack.SlotBlocks]leaf.Leaf
	for i := range leaves {
		leaves[i] = win.blocks[start/blockSize+i].after
	}

	at := len(bulk.open)
	head := pack.BeginBulkFrame(bulk.open, bulk.volume, uint64(win.off+int64(start))/pack.SlotBytes, &leaves)
	var typ uint8
	bulk.open, typ = appendSlot(head, content, j.enc.effort.linkBound())
	pack.EndFrame(bulk.open, at, typ)
	bulk.frames++
	return len(bulk.open) - before, typ != pack.BulkRaw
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
	bulk := &j.bulk
	if len(bulk.open) == 0 {
		return
	}

	// A small pack is copied, so that it does not hold a large buffer while it waits to be sent.
	p := pack.Pack{Ref: refOf(bulk.open), Bytes: bulk.open, Pooled: len(bulk.open) >= pack.PooledMin}
	if !p.Pooled {
		p.Bytes = bytes.Clone(bulk.open)
		pack.Buffers.Put(&bulk.open)
	}

	j.packs = append(j.packs, p)
	bulk.open = nil
	bulk.frames = 0
}
