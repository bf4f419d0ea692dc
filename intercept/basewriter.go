package intercept

import (
	"fmt"
	"iter"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// baseWriter writes a layer to the bases in three phases. It copies the old content that is still
// needed to a shadow (shadowcopy.go), writes the redo file (redo.go), and then writes the new
// content in steps of destageStep bytes. Only the destager uses it.
type baseWriter struct {
	dir      *groupDir
	log      *wal.Log
	bases    *bases
	shadows  *shadows
	content  *contentReader
	limits   spaceLimits
	logger   *slog.Logger
	disk     *fair.User
	progress func(done float64) // called between steps with the completed fraction of the layer
	hasSlack func() bool        // reports whether destaging has time to spare

	held          heldContent
	redoFiles     redoFiles
	redo          redo // new leaves of the blocks that the current layer overwrites in part
	partials      []*partialBlocks
	preparingRedo bool // prepareRedo is running
	readFailures  int  // consecutive attempts that failed with a read error while the disk was online

	relief       relief
	leavesOnly   bool  // the content of the layer is not kept
	work, done   int64 // total and completed bytes to save and write for the layer
	pacer        writebackPacer
	evictor      cacheEvictor
	ahead        *prefetcher // for the current volume
	*stepScratch             // nil between layers
}

// stepScratch holds the reusable buffers for one step.
type stepScratch struct {
	buf    [destageStep]byte
	blocks []int64     // numbers of the blocks written
	leaves []leaf.Leaf // their leaves
	bad    []int64     // damaged blocks of the run being composed
	wiped  []int64     // those of them of which a part could not be read at all
}

var stepPool = sync.Pool{New: func() any { return new(stepScratch) }}

// begin prepares to write l and must be followed by end. saves is true if old content is copied to
// a shadow first. awaited is true if replication will later read l's data from the base.
func (d *baseWriter) begin(l *layer, saves, awaited bool) {
	d.stepScratch, d.work, d.done = stepPool.Get().(*stepScratch), 1, 0
	d.pacer.begin(l.len())
	d.evictor = cacheEvictor{on: l.large >= evictLayerBytesMin && !awaited}
	for i := range l.after.volumes {
		for e := range l.sealed(l.after.volumes[i].Number).All() {
			d.work += workOf(e)
		}
	}
	if saves {
		d.work *= 2
	}
}

func (d *baseWriter) end() {
	d.relief = relief{}
	stepPool.Put(d.stepScratch)
	d.stepScratch = nil
}

// workOf returns the number of bytes that e contributes to the progress of a layer.
func workOf(e extent.Entry) int64 {
	if e.Zero() {
		return leaf.BlockSize
	}
	return int64(e.Len)
}

// sync makes b durable and then pauses, to give the disk to the other groups that the sync has
// delayed.
func (d *baseWriter) sync(b *base) error {
	err := d.pacer.sync(b)
	if err == nil {
		d.evictor.drop(b)
	}
	time.Sleep(d.disk.Pause())
	return err
}

// write durably writes l to the bases.
func (d *baseWriter) write(l *layer) error {
	if err := d.finishAttempt(l); err != nil {
		return err
	}
	if err := d.prepareRedo(l); err != nil {
		return err
	}

	for i := range l.after.volumes {
		if err := d.volume(l, &l.after.volumes[i]); err != nil {
			return fmt.Errorf("volume %q: %w", l.after.volumes[i].Name, err)
		}
	}

	return nil
}

// volume durably writes l's changes to one volume.
func (d *baseWriter) volume(l *layer, info *checkpoint.Volume) error {
	b := d.bases.get(info.Number)
	sealed := l.sealed(info.Number)
	if sealed.Len() == 0 {
		return nil
	}
	if err := b.grow(info.Size); err != nil {
		return latchSync(d.log, err)
	}

	d.ahead = newPrefetcher(sealed, func(off, end int64) {
		for _, e := range sealed.Append(nil, off, end) {
			d.content.prefetchEntry(e)
			b.prefetchLeaves(e.Off, e.End())
		}
	})
	defer func() { d.ahead = nil }()

	steps, from := 0, int64(0)
	for w := range windows(sealed, info.Size) {
		if b.path == "" && steps%destageWriteback == 0 {
			if err := d.ensureSpace(b, sealed, info.Size); err != nil {
				return err
			}
		}

		d.pacer.beginStep(d.hasSlack())
		if err := d.window(b, w, info.Size); err != nil {
			return err
		}

		if steps++; d.pacer.syncDue() {
			if err := d.sync(b); err != nil {
				return err
			}
		} else if steps%destageWriteback == 0 && !d.disk.Flushing() {
			b.file.StartWriteback(from, w.end-from)
			from = w.end
		}

		for _, e := range w.entries {
			d.done += workOf(e)
		}

		d.progress(float64(d.done) / float64(d.work))
		if d.log.Err() != nil {
			return d.log.Err()
		}
	}

	if err := d.sync(b); err != nil {
		return err
	}
	return latchSync(d.log, b.syncLeaves())
}

// ensureSpace returns an error if the disk has no free space for writing m to b. If the disk is
// full, it first applies the discards of m throughout the volume, because they may be the only way
// to free space.
func (d *baseWriter) ensureSpace(b *base, m *extent.Sealed, size int64) error {
	err := d.dir.checkSpace()
	if err == nil {
		return nil
	}

	data := false
	for w := range windows(m, size) {
		if slices.ContainsFunc(w.entries, func(e extent.Entry) bool { return !e.Zero() }) {
			data = data || !d.relief.omits(b, w.off, min(w.end, size))
		} else if err := d.window(b, w, size); err != nil {
			return err
		}
	}

	if !data {
		return nil
	}
	if _, short := d.dir.lacksSpace(d.dir.reserveBytes / reserveKeptDivisor); d.relief.usesReserve && !short {
		return nil
	}
	return d.dir.checkSpace()
}

// window is the range of whole blocks that one destage step covers, with the layer's writes to
// them.
type window struct {
	off, end int64 // bytes, multiples of leaf.BlockSize
	entries  []extent.Entry
	zero     bool // a single entry zeroes the whole window, which may then be longer than a step
}

// windows splits the entries of m below size into steps, in address order.
func windows(m *extent.Sealed, size int64) iter.Seq[window] {
	return func(yield func(window) bool) {
		var scratch []extent.Entry
		for at := int64(0); at < size; {
			next, ok := m.Next(at)
			if !ok || next >= size {
				return
			}

			w := window{off: max(at, next/leaf.BlockSize*leaf.BlockSize)}
			w.end = (w.off/destageStep + 1) * destageStep
			w.entries = m.Append(scratch[:0], w.off, min(w.end, size))
			scratch = w.entries

			if end, ok := m.ZeroUntil(w.off); ok && end/leaf.BlockSize*leaf.BlockSize > w.end {
				w.zero, w.end = true, end/leaf.BlockSize*leaf.BlockSize
			}
			if !yield(w) {
				return
			}

			at = w.end
		}
	}
}

// window writes one step: each run of touched blocks, then the leaves of all.
func (d *baseWriter) window(b *base, w window, size int64) error {
	b.writing.Lock()
	defer b.writing.Unlock()

	if w.zero {
		if err := b.file.Punch(w.off, min(w.end, size)-w.off); err != nil {
			return fmt.Errorf("base at %d: %w", w.off, err)
		}
		return b.leaves.StoreZero(w.off/leaf.BlockSize, (w.end-w.off)/leaf.BlockSize)
	}

	d.blocks, d.leaves = d.blocks[:0], d.leaves[:0]

	for i := 0; i < len(w.entries); {
		off, end := w.entries[i].Off/leaf.BlockSize*leaf.BlockSize, alignUp(w.entries[i].End())
		j := i + 1
		for ; j < len(w.entries) && w.entries[j].Off < end+leaf.BlockSize && w.entries[j].Off/leaf.BlockSize*leaf.BlockSize <= end; j++ {
			end = alignUp(w.entries[j].End())
		}
		if err := d.run(b, off, end, size, w.entries[i:j]); err != nil {
			return err
		}
		i = j
	}

	if err := b.leaves.StoreEach(d.blocks, d.leaves); err != nil {
		return err
	}
	return d.pacer.stored(b)
}

func alignUp(n int64) int64 { return (n + leaf.BlockSize - 1) / leaf.BlockSize * leaf.BlockSize }

// run writes the blocks in [off, end), all of which entries touch, and collects their leaves.
func (d *baseWriter) run(b *base, off, end, size int64, entries []extent.Entry) error {
	p := d.buf[:end-off]
	if err := d.fill(b, p, off, size, entries); err != nil {
		return err
	}

	zero := true
	for i := range len(p) / leaf.BlockSize {
		block := off/leaf.BlockSize + int64(i)
		l := b.leafOf(block, p[i*leaf.BlockSize:(i+1)*leaf.BlockSize])
		if slices.Contains(d.bad, block) {
			l = leaf.Bad
			d.dir.damage.suspect(b.number, block*leaf.BlockSize, leaf.BlockSize)
			if b.path == "" || slices.Contains(d.wiped, block) { // the owner of an adopted image may want to salvage its bytes
				copy(p[i*leaf.BlockSize:], lostBlock)
			}
		}
		zero = zero && l == 0
		d.blocks, d.leaves = append(d.blocks, block), append(d.leaves, l)
	}

	d.evictor.note(b, p, off)
	p = p[:min(int64(len(p)), size-off)]

	// A block that is overwritten in part keeps its content, which a further attempt would read.
	var covered int64
	for _, e := range entries {
		covered += int64(e.Len)
	}
	omitted := covered == int64(len(p)) && d.relief.omits(b, off, off+covered)

	var err error
	if zero || d.leavesOnly || omitted {
		err = b.file.Punch(off, int64(len(p)))
	} else {
		_, err = b.file.WriteAt(p, off)
	}

	if err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return d.pacer.wrote(b, len(p))
}

// fill builds the new content of whole blocks by applying entries on top of the base. Bytes beyond
// the volume's size are zero, so a short last block that is fully overwritten needs nothing from
// the base.
func (d *baseWriter) fill(b *base, p []byte, off, size int64, entries []extent.Entry) error {
	d.bad, d.wiped = d.bad[:0], d.wiped[:0]
	end := min(off+int64(len(p)), size)
	clear(p[end-off:])

	at, next := off, off
	for i := 0; i <= len(entries); i++ {
		gap := end
		if i < len(entries) {
			gap = entries[i].Off
		}

		if at < gap { // read the partly covered blocks first; the entries are applied on top below
			from := max(next, at/leaf.BlockSize*leaf.BlockSize)
			next = alignUp(gap)
			if err := d.readExisting(b, p[from-off:next-off], from); err != nil {
				return err
			}
		}

		if i < len(entries) {
			at = entries[i].End()
		}
	}

	for _, e := range entries {
		began := clock()
		if part := p[e.Off-off : e.End()-off]; d.content.readEntry(e, part) != nil {
			if err := d.salvage(b, e, part); err != nil {
				return err
			}
		}
		d.ahead.read(e.Off, int(e.Len), began)
	}

	return nil
}

// salvage reads an entry whose record is damaged into p block by block, and adds the blocks that
// are lost to d.bad.
func (d *baseWriter) salvage(b *base, e extent.Entry, p []byte) error {
	for at := e.Off; at < e.End(); at = alignUp(at + 1) {
		part := e.Clip(at, alignUp(at+1))
		data := p[at-e.Off:][:part.Len]
		err := d.content.readEntry(part, data)
		if err == nil {
			continue
		}
		if !d.logDamaged(err) {
			return err
		}
		if d.content.postponeLoss(b) {
			return errAwaitsPartner
		}

		clear(data)
		d.bad, d.wiped = append(d.bad, at/leaf.BlockSize), append(d.wiped, at/leaf.BlockSize)
		d.logger.Error("a write is damaged in the log; its block is unreadable until it is repaired or overwritten", "volume", b.id, "offset", at, "err", err)
	}

	return nil
}

// readExisting reads whole blocks of the base at off into p, and adds the damaged ones to d.bad.
func (d *baseWriter) readExisting(b *base, p []byte, off int64) error {
	for ; len(p) > 0; p, off = p[leaf.BlockSize:], off+leaf.BlockSize {
		block, data := off/leaf.BlockSize, p[:leaf.BlockSize]
		var entry [1]leaf.Entry
		if err := b.leaves.Load(entry[:], block); err != nil {
			return err
		}

		var damage error
		intact := func() bool {
			damage = b.readBlocks(data, off)
			return damage == nil && b.matches(entry[0], block, data)
		}

		switch {
		case intact(), b.repairFromPartner(off, len(data)) && intact():
			continue
		case !entry[0].Bad() && d.content.postponeLoss(b):
			return errAwaitsPartner
		case damage == nil:
			damage = errLeaf
		case unreadable(damage) && d.treatAsDamaged(b, block):
			clear(data)
			d.wiped = append(d.wiped, block)
		default:
			return fmt.Errorf("base at %d: %w", off, damage)
		}

		d.bad = append(d.bad, block)
		d.logger.Error("a damaged block of the base was partly overwritten; it stays unreadable until it is completely overwritten", "volume", b.id, "offset", off, "err", damage)
	}

	return nil
}
