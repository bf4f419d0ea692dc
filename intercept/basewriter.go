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

// baseWriter writes a layer to the bases in three phases. It copies the old content that is still needed to a shadow
// (shadowcopy.go), writes the redo file (redo.go), and then writes the new content in steps of destageStep bytes. Only the
// destager uses it.
type baseWriter struct {
	dir      *groupDir
	log      *wal.Log
	bases    *bases
	shadows  *shadows
	content  *contentReader
	logger   *slog.Logger
	disk     *fair.User
	progress func(done float64) // called between steps with the completed fraction of the layer
	hasSlack func() bool        // reports whether destaging has time to spare

	redoFiles     redoFiles
	redo          redo // new leaves of the blocks that the current layer overwrites in part
	partials      []*partialBlocks
	preparingRedo bool // prepareRedo is running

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
}

var stepPool = sync.Pool{New: func() any { return new(stepScratch) }}

// begin prepares to write l and must be followed by end. saves is true if old content is copied to a shadow first. awaited is
// true if replication will later read l's data from the base.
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

// workOf returns the number of bytes that e contributes to the progress of a layer.
func workOf(e extent.Entry) int64 {
	if e.Zero() {
		return leaf.BlockSize
	}
	return int64(e.Len)
}

// sync makes b durable and then pauses, to give the disk to the other groups that the sync has delayed.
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

// ensureSpace returns an error if the disk has no free space for writing m to b. If the disk is full, it first applies the
// discards of m throughout the volume, because they may be the only way to free space.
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
