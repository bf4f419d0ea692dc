package codec

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// Summary is what became of an epoch.
type Summary struct {
	Volumes []VolumeSummary // one for each VolumeChange, in the same order
	Packs   []pack.Ref      // in the order in which they must be decoded; none if nothing was written
}

// Encoder turns the epochs of one group into packs. It keeps an index of the group's earlier content from epoch to
// epoch. Not safe for concurrent use.
type Encoder struct {
	opt       Options
	log       *slog.Logger
	index     *index
	indexMax  int64 // see LimitIndex; 0: no limit but that of the options
	past      map[ident.VolumeID]*[numPass]past
	inodeLogs inodeLogs
	looseEnds map[ident.VolumeID][]looseEnd
	pending   lesson // of the epoch that was encoded last

	frameType uint8 // that is written
	pieceSize int64
	pace      Pace
	beside    int64   // see SetPace
	packaged  float64 // see Packaged

	decisions decisions
	spent     *account
}

// NewEncoder returns an Encoder that knows no earlier content yet; it learns it from the epochs that it encodes and,
// a part with each epoch, from the old content that it is shown.
func NewEncoder(opt Options) *Encoder {
	opt.setDefaults()
	return &Encoder{opt: opt, log: opt.Logger, frameType: FrameType, pieceSize: pieceSize,
		inodeLogs: inodeLogs{of: make(map[ident.VolumeID]*inodeLog)}, past: make(map[ident.VolumeID]*[numPass]past), spent: newAccount()}
}

// Encode encodes what changes tell, which must name every volume of the group once: volumes without extents only lend
// their old content. Packs are handed to put in order, by the calling goroutine; each has been decoded again and its result
// compared before. put owns the pack. When Encode fails, packs that put has got are of no use.
//
// What Encode learned for later epochs counts after Accept; a call of Encode without one forgets it.
func (e *Encoder) Encode(ctx context.Context, changes []VolumeChange, put func(pack.Pack) error) (Summary, error) {
	e.Forget()
	e.inodeLogs.keep(changes)
	if err := e.prepare(ctx, changes); err != nil {
		return Summary{}, err
	}
	ep, err := newEpoch(e, changes)
	if err != nil {
		return Summary{}, err
	}
	if e.pending.looseEnds, err = ep.trace(ctx); err != nil {
		return Summary{}, err
	}
	c := collector{epoch: ep, put: put}
	if err := c.run(ctx); err != nil {
		return Summary{}, err
	}
	return c.summary, nil
}

// WriteUpTo has the next epochs written in the newest format that is not above formatMax, the highest that whoever decodes them
// reads; 0 stands for the oldest.
func (e *Encoder) WriteUpTo(formatMax uint32) {
	e.frameType = uint8(min(max(formatMax, oldestFrameType), FrameType))
}

// Packaged is about the share of the epoch that the packs contain which put has got. It is for put to call.
func (e *Encoder) Packaged() float64 { return e.packaged }

// Accept is to be called when the epoch that was encoded last has been committed: its content is earlier content now.
func (e *Encoder) Accept() { e.Advance()() }

// Advance is Accept before the commit, so that the next epoch can be encoded on top of this one; committed, which is safe beside Encode, does
// the rest. If the commit does not happen, what was learned leads nowhere.
func (e *Encoder) Advance() (committed func()) {
	e.insertPending()
	e.learnLog()
	e.looseEnds = e.pending.looseEnds
	maps.Copy(e.past, e.pending.past)
	spending := e.pending.spending
	e.Forget()
	return func() { e.spent.add(spending) }
}

// Forget drops what the last Encode would have added to what the Encoder knows.
func (e *Encoder) Forget() { e.pending = lesson{} }

func (e *Encoder) insertPending() {
	if e.index != nil {
		e.index.learn(e.pending.peaks...)
	}
	e.pending.peaks = nil
}

// IndexMemory is about what the knowledge of earlier content takes now, bytes.
func (e *Encoder) IndexMemory() int64 {
	n := int64(e.inodeLogs.known) * inodeLogEntryBytes
	if e.index != nil {
		room, _ := e.index.table.size()
		n += int64(room)*entryBytes + int64(len(e.index.slots))*slotMemory
	}
	return n
}

// LimitIndex keeps the index from growing beyond so many bytes, also where the options allow more. A lower limit than before counts from DropIndex on.
func (e *Encoder) LimitIndex(bytes int64) { e.indexMax = bytes }

// DropIndex gives up the knowledge of earlier content, and its memory. Scan begins anew.
func (e *Encoder) DropIndex() {
	e.index, e.pending.peaks, e.looseEnds = nil, nil, nil
	e.inodeLogs.keep(nil)
}

// Record makes r get a sample of each decision of the next epochs; nil ends that. As Options.Recorder.
func (e *Encoder) Record(r engine.Recorder) { e.opt.Recorder = r }

// prepare makes the index ready: one that has room for the volumes, with another part of their old content.
func (e *Encoder) prepare(ctx context.Context, changes []VolumeChange) error {
	e.makeIndex(changes)
	return e.Warm(ctx, changes, e.opt.WarmBytes)
}

// makeIndex sees to an index that has room for all volumes of the group.
func (e *Encoder) makeIndex(volumes []VolumeChange) {
	if e.opt.IndexBytes < 0 {
		return
	}
	var total int64
	for i := range volumes {
		total += volumes[i].Size
	}
	limit, room := e.opt.indexBytes(total), total+total/4
	if e.indexMax > 0 {
		limit = min(limit, e.indexMax)
	}
	if e.index == nil || !e.index.fits(limit, total) {
		e.index = newIndex(limit, room)
		e.log.Debug("index of earlier content", "volume_bytes", total, "bytes_max", bytesOf(e.index.table.most),
			"sub_block_bytes", e.index.sub)
	}
	e.index.allow(limit, room)
}

// Prepare makes the Encoder know all old content of the volumes that changes name, as Warm without a limit does.
func (e *Encoder) Prepare(ctx context.Context, changes []VolumeChange) error {
	if err := e.prepare(ctx, changes); err != nil {
		return err
	}
	return e.Warm(ctx, changes, math.MaxInt64)
}

// readView reads old or new content; a nil view contains zeroes.
func readView(v View, p []byte, id ident.VolumeID, off int64) error {
	if v == nil {
		clear(p)
		return nil
	}
	if err := v.ReadAt(p, off); err != nil {
		return fmt.Errorf("content of volume %s at %d+%d: %w", id, off, len(p), err)
	}
	return nil
}

// passAt says which pass the leaf block at off belongs to, and where that ends.
func passAt(m *classify.Map, off int64) (pass int, end int64) {
	kind, end := m.RegionAt(off)
	if kind.IsMetadata() {
		return passMeta, end
	}
	return passData, end
}
