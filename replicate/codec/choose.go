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

// joined merges the leading extents of xs whose leaf blocks are contiguous. It returns the
// block-aligned range and the number of extents merged.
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
		p, to := j.changes[i].passAt(at)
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

// window encodes n bytes of leaf blocks at off and returns the number of bytes encoded. If more is
// set, further blocks of the same pass follow, and window may leave a remainder to be encoded with
// them.
func (j *job) window(i, pass int, off int64, n int, more bool) (int, error) {
	c := &j.changes[i]
	w := &window{volume: j.frame.number(c.Volume), off: off, old: j.old[:n]}
	j.allocate(w, n)

	if err := j.classifyWindow(i, w, pass == passMeta); err != nil {
		return 0, err
	}

	if j.comparing {
		return j.compareWindow(i, w), nil
	}

	j.leaveStream(w)
	if j.restoring {
		return j.restoreWindow(w), nil
	}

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

		j.doneBytes = j.seen + int64(to)*blockSize
		if w.blocks[from].class != classify.ZeroBlock {
			if err := j.closeZeroes(i, pass); err != nil {
				return 0, err
			}
		}

		r := run{change: i, pass: pass, w: w, from: from, to: to, more: more && to == len(w.blocks)}
		if err := j.encodeRun(&r); err != nil {
			return 0, err
		}

		from = r.to
		if r.to < to { // the rest is encoded with the next window
			break
		}
	}

	j.tally(i, off, w.blocks[:from])
	j.seen += int64(from) * blockSize
	return from * blockSize, nil
}

// allocate provides w with a buffer for n bytes of new content. If the previous window consisted
// only of data blocks, it uses the memory of the results stream directly, which saves a copy.
func (j *job) allocate(w *window, n int) {
	if !j.mixed && !j.bulk.on {
		w.new = j.results.nextBuffer(n)
	}
	if w.inStream = w.new != nil; !w.inStream {
		w.new = j.new[:n]
	}
}

// leaveStream moves w's new content out of the results stream's memory, unless all of its blocks
// will be added to that stream.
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

// classifyWindow reads the old and the new content of w and compares them, block by block.
func (j *job) classifyWindow(i int, w *window, meta bool) error {
	c := &j.changes[i]
	j.blocks = j.blocks[:0]
	if old, ok := c.Old.(Partial); ok {
		return j.classifyPartial(c, old, w, meta)
	}

	for at := 0; at < len(w.new); at += lookBytes {
		end := min(at+lookBytes, len(w.new))
		if err := readView(j.oldViews[i], w.old[at:end], c.Volume, w.off+int64(at)); err != nil {
			return err
		}
		if err := readView(c.New, w.new[at:end], c.Volume, w.off+int64(at)); err != nil {
			return err
		}

		for k := at; k < end; k += blockSize {
			if key := c.Scheme.KeyAt((w.off + int64(k)) / blockSize); c.Whole {
				j.blocks = append(j.blocks, wholeBlock(key, w.new[k:k+blockSize], meta))
			} else {
				j.blocks = append(j.blocks, classifyBlock(key, w.old[k:k+blockSize], w.new[k:k+blockSize], meta))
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

// endOf returns the offset in its window at which the last block of r ends, or the volume if that
// ends first.
func (j *job) endOf(r *run) int {
	return int(min(int64(r.to*blockSize), j.changes[r.change].Size-r.w.off))
}

// selectChangedBytes narrows r to the bytes from its first change to its last. Inodes of XFS stay
// whole.
func (j *job) selectChangedBytes(r *run) {
	r.a = r.from*blockSize + j.blocks[r.from].first
	r.b = min((r.to-1)*blockSize+j.blocks[r.to-1].last, j.endOf(r))
	if j.fs.hasInodes(r.change, r.w, r.from, r.to) {
		r.a, r.b = widen(r.w, r.a, r.b, j.endOf(r))
	}
}

// findCopies runs the matcher on r, with a search of at most the level deepest.
func (j *job) findCopies(r *run, deepest engine.Search) []match {
	scattered := j.mayLimitReads(r.pass) && r.b-r.a <= pageChunkMax
	if scattered && j.pageBudget.exhausted() {
		deepest = min(deepest, engine.SearchNear)
	}

	j.matcher.reads = 0
	j.chooseSearch(r, deepest)
	j.matcher.level = j.answer
	j.matcher.readBudget.cost = 0

	if r.pass == passData {
		j.matcher.readBudget.cost = j.effort().scale(0, readCostMax)
	}

	matches := j.matcher.cover(r.w, r.a, r.b)
	if scattered {
		j.pageBudget.charge(r.to-r.from, j.matcher, matches)
	}
	return matches
}

// chooseSearch sets j.traits to the features of r, and j.answer to its search level. Training tries
// the levels above deepest too.
func (j *job) chooseSearch(r *run, deepest engine.Search) {
	opt := &j.enc.opt
	training := opt.Recorder != nil || opt.TryAll
	searchedAnyway := j.effort().search(engine.SearchPlain) >= engine.SearchIndex // no sample of the index is needed to decide
	noReads := deepest < engine.SearchIndex && !training
	j.traits = j.features(r.change, r.pass, r.w, r.from, r.to, r.a, r.b, noReads || (searchedAnyway && !training))
	j.answer = min(deepest, j.effort().search(opt.Model.Search(j.sensitivity, &j.traits)))

	if noReads && j.traits[engine.RunRepeated] == 0 { // a database often writes a page twice, first to its journal
		j.answer = engine.SearchPlain
	}
	if !training {
		return
	}

	out := j.try(r.w, r.a, r.b, r.pass == passData, r.more)
	if opt.Recorder != nil {
		opt.Recorder.RunSample(&j.traits, &out)
	}
	if opt.TryAll {
		j.answer = engine.Search(smallestAnswer(out[:]))
	}
}

// transformInodes derives the XFS inodes in r from the XFS log. They occur in every class, because
// XFS allocates inodes among the data, where the map may not know them yet.
func (j *job) transformInodes(r *run, matches []match) []match {
	if !j.fs.hasInodes(r.change, r.w, r.from, r.to) {
		return matches
	}
	return j.fs.inodes(r.change, r.w, r.a, r.b, matches)
}

// approximate replaces the matches with approximate copies if r is part of a rebuilt program, and
// the effort allows it.
func (j *job) approximate(r *run, matches []match) []match {
	if !j.looksDeep(&j.changes[r.change]) || !j.approximates(matches) {
		return matches
	}
	return j.approx.cover(r.w, r.a, r.b, matches)
}

// writeRun adds r to the open frame as one chunk.
func (j *job) writeRun(r *run, matches []match) error {
	j.fs.noteLog(r.change, r.w, r.from, r.to)
	j.hitRatesOf(j.changes[r.change].Volume)[r.pass].update(j.answer, r.b-r.a, matches)
	raw := j.dataChunk(r.change, r.pass, r.w, r.from, r.to, r.a, r.b, matches)
	j.matcher.anchors.raw = raw
	j.reach = windowBytes
	if raw && !r.cut {
		j.reach = rawWindow
	}
	return j.grown(int64((r.to - r.from) * blockSize))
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

// dataChunk writes the chunk [a, b) of w, which touches the blocks [from, to). It reports whether
// most of the chunk was stored as incompressible literals.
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
	raw = encoding == EncodedRaw && got[colRaw] > (b-a)/2
	switch off, content := w.off+int64(from*blockSize), w.new[from*blockSize:to*blockSize]; {
	case raw:
		j.learn(c.Volume, off, content, rawLearned)
	case j.sensitivity == Fast:
		j.learn(c.Volume, off, content, fastLearned)
	case j.hurriesBulk():
		j.learnHurried(c.Volume, off, content)
	default:
		j.learn(c.Volume, off, content, 1)
	}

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
