package codec

import (
	"context"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
)

// volume encodes one stretch of a volume.
func (j *job) volume(ctx context.Context, in stretch) error {
	i, pass, c := in.change, in.pass, &j.changes[in.change]
	if s := j.sensitivityOf(c); s != j.sensitivity {
		if err := j.closeFrame(); err != nil {
			return err
		}
		j.sensitivity = s
		j.applySensitivity()
	}
	for xs := c.Within(in.off, in.end); len(xs) > 0; {
		lo, hi, n := joined(xs)
		if err := j.blockRun(ctx, i, pass, max(lo, in.off), min(hi, in.end)); err != nil {
			return err
		}
		xs = xs[n:]
	}
	return j.closeZeroes(i, pass)
}

// applySensitivity configures whether the searches may skip content, according to the sensitivity.
func (j *job) applySensitivity() {
	all := j.sensitivity == Thorough || j.enc.opt.TryAll
	j.matcher.anchors.all, j.unpacker.matcher.anchors.all = all, all
	j.matcher.anchors.raw = false
}

func (ep *epoch) sensitivityOf(c *VolumeChange) Sensitivity {
	if c.Sensitivity != nil {
		return *c.Sensitivity
	}
	return ep.enc.opt.Sensitivity
}

// joined merges the leading extents of xs whose leaf blocks are contiguous. It returns the block-aligned range and the
// number of extents merged.
func joined(xs []Extent) (lo, hi int64, n int) {
	lo = blockFloor(xs[0].Off)
	for hi = lo; n < len(xs) && blockFloor(xs[n].Off) <= hi; n++ {
		hi = blockCeil(xs[n].Off + xs[n].Len)
	}
	return lo, hi, n
}

// blockRun encodes the leaf blocks in [at, end) that belong to the given pass.
func (j *job) blockRun(ctx context.Context, i, pass int, at, end int64) error {
	for at < end {
		p, to := passAt(j.changes[i].Map, at)
		region := blockCeil(min(to, end)) // a block belongs to the region of its first byte
		if p != pass {
			at = region
			continue
		}
		if hole := min(j.holeAt(i, at, end), region); hole > at {
			if err := ctx.Err(); err != nil {
				return err
			}
			j.skip(i, at, hole)
			at = hole
			continue
		}
		next := at + blockSize
		for next < end && next-at < int64(j.reach) && next < to {
			next += blockSize
		}
		next = j.bulk.windowEnd(at, next, next < end && next < to)
		if err := j.turn(ctx, next-at); err != nil {
			return err
		}
		n, err := j.window(i, pass, at, int(next-at), next < end && next < to)
		if err != nil {
			return err
		}
		at += int64(n)
	}
	return nil
}

// window encodes n bytes of leaf blocks at off and returns the number of bytes encoded. If more is set, further blocks of
// the same pass follow, and window may leave a remainder to be encoded with them.
func (j *job) window(i, pass int, off int64, n int, more bool) (int, error) {
	c := &j.changes[i]
	w := &window{volume: j.frame.number(c.Volume), off: off, old: j.old[:n]}
	j.allocate(w, n)
	if err := j.look(c, w, pass == passMeta); err != nil {
		return 0, err
	}
	j.leaveStream(w)
	if pass == passData {
		joinRuns(j.blocks)
	}
	w.blocks = j.blocks
	j.markDeduplicated(i, pass, w)
	j.markBulk(i, w)
	from := 0
	for from < len(w.blocks) {
		to := from + 1
		for to < len(w.blocks) && j.sameChunk(from, to) {
			to++
		}
		done, err := j.blocksOf(i, pass, w, from, to, more && to == len(w.blocks))
		if err != nil {
			return 0, err
		}
		if from = done; done < to {
			break
		}
	}
	j.tally(i, off, w.blocks[:from])
	j.seen += int64(from) * blockSize
	return from * blockSize, nil
}

// allocate provides w with a buffer for n bytes of new content. If the previous window consisted only of data blocks, it
// uses the memory of the results stream directly, which saves a copy.
func (j *job) allocate(w *window, n int) {
	if !j.mixed && !j.bulk.on {
		w.new = j.results.nextBuffer(n)
	}
	if w.inStream = w.new != nil; !w.inStream {
		w.new = j.new[:n]
	}
}

// leaveStream moves w's new content out of the results stream's memory, unless all of its blocks will be added to that
// stream.
func (j *job) leaveStream(w *window) {
	j.mixed = false
	for k := range j.blocks {
		if b := &j.blocks[k]; b.unchanged || b.zero() {
			j.mixed = true
			break
		}
	}
	if w.inStream && j.mixed {
		w.inStream = false
		copy(j.new, w.new)
		w.new = j.new[:len(w.new)]
	}
}

// look reads the old and the new content of w and compares them, block by block.
func (j *job) look(c *VolumeChange, w *window, meta bool) error {
	j.blocks = j.blocks[:0]
	if old, ok := c.Old.(Partial); ok {
		return j.lookPartial(c, old, w, meta)
	}
	for at := 0; at < len(w.new); at += lookBytes {
		end := min(at+lookBytes, len(w.new))
		if err := readView(c.Old, w.old[at:end], c.Volume, w.off+int64(at)); err != nil {
			return err
		}
		if err := readView(c.New, w.new[at:end], c.Volume, w.off+int64(at)); err != nil {
			return err
		}
		for k := at; k < end; k += blockSize {
			if c.Whole {
				j.blocks = append(j.blocks, wholeBlock(w.new[k:k+blockSize], meta))
			} else {
				j.blocks = append(j.blocks, look(w.old[k:k+blockSize], w.new[k:k+blockSize], meta))
			}
		}
	}
	return nil
}

// sameChunk reports whether block to can continue the chunk that starts at block from.
func (j *job) sameChunk(from, to int) bool {
	a, b := &j.blocks[from], &j.blocks[to]
	return a.unchanged == b.unchanged && a.class == b.class && a.deduplicated == b.deduplicated && a.bulk == b.bulk
}

// tally adds blocks, the first of which is at off, to the volume's state and counts.
func (j *job) tally(i int, off int64, blocks []block) {
	c, s := &j.changes[i], &j.summary.Volumes[i]
	for k := range blocks {
		b := &blocks[k]
		n := &s.Counts[b.class]
		n.HostBytes += uint64(min(blockSize, c.Size-off))
		n.ShareBytes += uint64(b.changed)
		if b.unchanged {
			s.Encodings[b.class][EncodedNotice].Bytes += uint64(min(blockSize, c.Size-off))
			j.notices[i].add(off, min(off+blockSize, c.Size), 1)
		} else {
			s.State = s.State.Replace(c.target(), uint64(off/blockSize), c.replaced(off, b.before), b.after)
			if c.Staging != nil {
				c.Staging.NoteChanged(off / blockSize)
			}
		}
		off += blockSize
	}
}

// add extends the notice by a number of unchanged blocks in [off, end).
func (n *notice) add(off, end, blocks int64) {
	if n.blocks == 0 {
		n.off = off
	}
	n.off, n.end = min(n.off, off), max(n.end, end)
	n.blocks += blocks
}

// blocksOf encodes the blocks [from, to) of w, which have one class, and returns the first block that it did not encode.
// That is usually to, or a later block if a deflate stream extends further. If more is set, it may return an earlier
// block so that the remainder is encoded with the next window.
func (j *job) blocksOf(i, pass int, w *window, from, to int, more bool) (int, error) {
	first := &j.blocks[from]
	j.doneBytes = j.seen + int64(to)*blockSize
	switch {
	case first.unchanged:
		return to, nil
	case first.zero():
		return to, j.zero(i, pass, w.off+int64(from*blockSize), j.blocks[from:to])
	}
	if err := j.closeZeroes(i, pass); err != nil {
		return 0, err
	}
	if first.bulk {
		j.writeBulk(i, w, from, to)
		return to, nil
	}
	if first.deduplicated {
		j.deduplicate(i, pass, w, from, to)
		return to, j.grown(int64((to - from) * blockSize))
	}
	a, b := j.bounds(i, w, from, to)
	inodes := j.fs.hasInodes(i, w, from, to)
	if inodes {
		a, b = widen(w, a, b, int(min(int64(to*blockSize), j.changes[i].Size-w.off)))
	}
	scattered := j.mayLimitReads(pass) && b-a <= pageChunkMax
	noReads := scattered && j.pageBudget.exhausted() || j.mayLimitReads(pass) && j.enc.pace == PaceCatchUp
	level := j.chooseSearch(i, pass, w, from, to, a, b, more, noReads)
	matches, whole := j.matcher.cover(w, a, b), false
	if scattered {
		j.pageBudget.charge(to-from, j.matcher, matches)
	}
	if pass == passData && level == engine.SearchInner {
		u, end := j.unpacker, j.dataUpTo(to)
		matches = u.unpack(w, a, b, end*blockSize, matches, j.matcher.stream)
		switch {
		case u.beyond > b: // a stream ends in blocks of another class
			to = int(blockCeil(int64(u.beyond)) / blockSize)
			for k := from; k < to; k++ {
				j.blocks[k].class = classify.LargeData
			}
			return j.blocksOf(i, pass, w, from, to, more)
		case u.cut < a || !more || end < len(j.blocks):
		case u.cut > a:
			matches, b, to = u.before(matches), u.cut, u.cut/blockSize
			whole = true
		case from > 0 || j.reach < windowBytes: // retry in a larger window that includes the following blocks
			j.reach = windowBytes
			return from, nil
		}
	}
	if inodes {
		matches = j.fs.inodes(i, w, a, b, matches)
	}
	if pass == passMeta {
		matches = j.fs.extInodes(i, w, a, b, j.fs.logItems(i, w, a, b, matches))
	}
	j.fs.noteLog(i, w, from, to)
	j.hitRatesOf(j.changes[i].Volume)[pass].update(level, b-a, matches)
	if pass == passData && j.looksDeep(&j.changes[i]) {
		matches = j.slices(i, w, a, b, j.rows.cover(w, a, b, matches))
		if j.approximates() && !j.copiedIn(matches) {
			matches = j.approx.cover(w, a, b, matches)
		}
	}
	raw := j.dataChunk(i, pass, w, from, to, a, b, matches)
	if j.reach = windowBytes; raw && !whole {
		j.reach = rawWindow
	}
	j.matcher.anchors.raw = raw
	return to, j.grown(int64((to - from) * blockSize))
}

// chooseSearch selects the search level for the chunk [a, b) of w and configures the matcher with it. With noReads,
// it selects a level that reads no further old content.
func (j *job) chooseSearch(i, pass int, w *window, from, to, a, b int, more, noReads bool) engine.Search {
	j.matcher.reads = 0
	opt, x := &j.enc.opt, j.features(i, pass, w, from, to, a, b, noReads)
	level := j.pace().search(opt.Model.Search(j.sensitivity, &x))
	if noReads && x[engine.RunRepeated] > 0 { // a database often writes a page twice, first to its journal
		level = min(level, engine.SearchNear)
	} else if noReads {
		level = engine.SearchPlain
	}
	if opt.Recorder != nil || opt.TryAll {
		out := j.try(w, a, b, pass == passData, more)
		if opt.Recorder != nil {
			opt.Recorder.RunSample(&x, &out)
		}
		if opt.TryAll {
			level = engine.Search(smallestAnswer(out[:]))
		}
	}
	j.matcher.level, j.matcher.readBudget.on = level, j.pace() == rushed
	j.traits, j.answer = x, level
	return level
}

// bounds returns the byte range [a, b) in w of the chunk that consists of the blocks [from, to). A LargeData chunk covers
// whole blocks.
func (j *job) bounds(i int, w *window, from, to int) (a, b int) {
	first, last := &j.blocks[from], &j.blocks[to-1]
	a, b = from*blockSize, to*blockSize
	if first.class != classify.LargeData {
		a, b = a+first.first, b-blockSize+last.last
	}
	return a, min(b, int(j.changes[i].Size-w.off))
}

// dataUpTo returns the first block at or after k that is unchanged, zero or sent in a bulk pack.
func (j *job) dataUpTo(k int) int {
	for k < len(j.blocks) && !j.blocks[k].unchanged && !j.blocks[k].zero() && !j.blocks[k].bulk {
		k++
	}
	return k
}

// beginChunk adds the blocks [from, to) of w, which a data chunk touches, to a segment.
func (j *job) beginChunk(c *VolumeChange, pass int, w *window, from, to int) {
	j.frame.begin(pass, c.target(), int64((to-from)*blockSize), 0)
	for k := from; k < to; k++ {
		j.frame.leaves(c.replaced(w.off+int64(k*blockSize), j.blocks[k].before), j.blocks[k].after)
	}
}

// dataChunk writes the chunk [a, b) of w, which touches the blocks [from, to). It reports whether most of the chunk was
// stored as incompressible literals.
func (j *job) dataChunk(i, pass int, w *window, from, to, a, b int, matches []match) (raw bool) {
	c, class := &j.changes[i], j.blocks[from].class
	j.beginChunk(c, pass, w, from, to)
	j.matcher.end(w, a, b)
	j.frame.stable = w.inStream
	var encoding Encoding
	var got [numColumns]int
	if c.Staging != nil {
		encoding, got = j.stagedChunk(w, class, a, b, matches)
	} else {
		encoding, got = j.frame.dataChunk(w.off+int64(a), class, w.new[a:b], a, matches)
	}
	j.frame.stable = false
	every := 1
	if j.sensitivity == Fast || j.pace() == rushed {
		every = fastLearned
	}
	if raw = encoding == EncodedRaw && got[colRaw] > (b-a)/2; raw {
		every = rawLearned
	}
	j.learn(c.Volume, w.off+int64(from*blockSize), w.new[from*blockSize:to*blockSize], every)
	s := &j.summary.Volumes[i]
	s.Counts[class].Chunks++
	if encoding == EncodedRaw {
		s.Scrambled += scrambledIn(c, w, a, b)
	}
	n := &s.Encodings[class][encoding]
	n.Chunks, n.Bytes = n.Chunks+1, n.Bytes+uint64(b-a)
	j.decided(c.Volume, w.off+int64(a), b-a, j.blocks[from:to], encoding, matches, got)
	return raw
}
