package intercept

import (
	"fmt"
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

// baseWriter writes layers to the bases: first what shadows need of the old content (saving.go), then the redo file (redo.go), then
// step by step the new content (window.go). The destager owns it and is its only caller.
type baseWriter struct {
	dir      *groupDir
	log      *wal.Log
	bases    *bases
	shadows  *shadows
	content  *contentReader
	logger   *slog.Logger
	disk     *fair.User
	progress func(done float64) // between steps, with the fraction of the layer that is done
	hasSlack func() bool        // destaging has time to spare

	redoFiles     redoFiles
	redo          redo // what the layer that is being destaged makes of blocks that it overwrites in part
	partials      []*partialBlocks
	preparingRedo bool // redo is being made

	work, done   int64 // bytes that the layer has to be saved and written for; those that it was
	pacer        writebackPacer
	evictor      cacheEvictor
	ahead        *prefetcher // for the volume at hand
	*stepScratch             // nil between layers
}

// stepScratch is what one step needs.
type stepScratch struct {
	buf    [destageStep]byte
	blocks []int64     // that were written
	leaves []leaf.Leaf // of those
	bad    []int64     // damaged blocks of the run being composed
}

var stepPool = sync.Pool{New: func() any { return new(stepScratch) }}

// begin makes ready for l, with or without saving the old content first; end follows. awaited: l will be packaged from the base.
func (d *baseWriter) begin(l *layer, saves, awaited bool) {
	d.stepScratch, d.work, d.done = stepPool.Get().(*stepScratch), 1, 0
	d.pacer.begin()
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
	stepPool.Put(d.stepScratch)
	d.stepScratch = nil
}

// workOf is what e counts as for the progress of a layer, in bytes.
func workOf(e extent.Entry) int64 {
	if e.Zero() {
		return leaf.BlockSize
	}
	return int64(e.Len)
}

// sync makes the file at hand durable, and then leaves the disk to the neighbours whom that has kept waiting.
func (d *baseWriter) sync(b *base) error {
	err := d.pacer.sync(b)
	if err == nil {
		d.evictor.drop(b)
	}
	time.Sleep(d.disk.Pause())
	return err
}

// write takes l to the bases; durable on return.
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

// volume destages what l wrote to one volume; durable on return.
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

// ensureSpace fails when there is no room for what m, which is being destaged, writes to b. On a full disk it first gives back what m discards,
// wherever in the volume that lies: that may be all that makes room.
func (d *baseWriter) ensureSpace(b *base, m *extent.Sealed, size int64) error {
	err := d.dir.checkSpace()
	if err == nil {
		return nil
	}
	data := false
	for w := range windows(m, size) {
		if slices.ContainsFunc(w.entries, func(e extent.Entry) bool { return !e.Zero() }) {
			data = true
		} else if err := d.window(b, w, size); err != nil {
			return err
		}
	}
	if !data {
		return nil
	}
	return d.dir.checkSpace()
}
