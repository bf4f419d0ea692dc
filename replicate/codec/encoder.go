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

// Summary is the result of encoding an epoch.
type Summary struct {
	Volumes []VolumeSummary // one for each VolumeChange, in the same order
	Packs   []pack.Ref      // in the order in which they must be decoded; none if nothing was written
}

// Encoder turns the epochs of one group into packs. It keeps an index of the group's earlier
// content from epoch to epoch. Not safe for concurrent use.
type Encoder struct {
	opt         Options
	log         *slog.Logger
	index       *index
	indexMax    int64 // see LimitIndex; 0: no limit but that of the options
	hitRates    map[ident.VolumeID]*[numPass]hitRates
	inodeLogs   inodeLogs
	openStreams map[ident.VolumeID][]openStream
	pending     stateUpdate // updates from the last encoded epoch, applied by Accept

	frameType uint8 // the frame type to write
	pieceSize int64
	effort    Effort
	paths     [numClasses]classify.Class // classPaths
	uncached  bool                       // bypass the blockCache, so that a test can count the reads of a search
	packaged  float64                    // see Progress
	resumeLog ResumeLog                  // may be nil

	decisions decisions
	spent     *account
}

// NewEncoder returns an Encoder with an empty index. The index is filled from the epochs that are
// encoded, and from a further part of the old content with each epoch.
func NewEncoder(opt Options) *Encoder {
	opt.setDefaults()
	return &Encoder{
		opt:       opt,
		log:       opt.Logger,
		frameType: FrameType,
		pieceSize: pieceSize,
		paths:     classPaths,
		inodeLogs: inodeLogs{of: make(map[ident.VolumeID]*inodeLog)},
		hitRates:  make(map[ident.VolumeID]*[numPass]hitRates),
		spent:     newAccount(),
	}
}

// Encode encodes one epoch. changes must list every volume of the group once; volumes without
// extents serve only as sources of copies. Encode passes the packs to put in order, on the calling
// goroutine, after decoding and verifying each wire pack. put takes ownership of the pack. A
// pack without bytes is one that the provider has from an earlier attempt; see SetResumeLog.
//
// The epoch's updates to the Encoder take effect with Accept. Calling Encode again without Accept
// discards them.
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
	if err := ep.indexChangedAreas(ctx); err != nil {
		return Summary{}, err
	}
	if e.pending.openStreams, err = ep.trace(ctx); err != nil {
		return Summary{}, err
	}

	c := collector{epoch: ep, put: put}
	if err := c.run(ctx); err != nil {
		return Summary{}, err
	}
	return c.summary, nil
}

// WriteUpTo limits the following epochs to the frame type formatMax, the newest that their decoders
// can read. 0 selects the oldest type.
func (e *Encoder) WriteUpTo(formatMax uint32) {
	e.frameType = uint8(min(max(formatMax, oldestFrameType), FrameType))
}

// Progress returns the approximate fraction of the epoch covered by the packs passed to put so far.
// Call it only from put.
func (e *Encoder) Progress() float64 { return e.packaged }

// Accept must be called when the last encoded epoch has been committed. Later epochs can then copy
// from its content.
func (e *Encoder) Accept() { e.Advance()() }

// Advance is like Accept, but is called before the commit, so that the next epoch can be encoded on
// top of this one. Call committed after the commit to finish; it may run concurrently with Encode.
// If the commit never happens, the added index entries merely fail to match.
func (e *Encoder) Advance() (committed func()) {
	e.insertPending()
	e.learnLog()
	e.openStreams = e.pending.openStreams
	maps.Copy(e.hitRates, e.pending.hitRates)
	spending := e.pending.spending
	e.Forget()
	return func() { e.spent.add(spending) }
}

// Forget discards the pending updates from the last Encode.
func (e *Encoder) Forget() { e.pending = stateUpdate{} }

func (e *Encoder) insertPending() {
	if e.index != nil {
		e.index.learn(e.pending.peaks...)
		if e.index.recent != nil {
			e.index.recent.learn(e.pending.recent...)
		}
	}
	e.pending.peaks, e.pending.recent = nil, nil
}

// IndexMemory returns the approximate memory used for indexing earlier content, in bytes.
func (e *Encoder) IndexMemory() int64 {
	n := int64(e.inodeLogs.known) * inodeLogEntryBytes
	if e.index != nil {
		n += e.index.memory()
	}
	return n
}

// LimitIndex caps the growth of the index at the given number of bytes, even if the options allow
// more. A lowered limit takes effect only after DropIndex.
func (e *Encoder) LimitIndex(bytes int64) { e.indexMax = bytes }

// DropIndex discards the index of earlier content and frees its memory. Scan then starts from the
// beginning.
func (e *Encoder) DropIndex() {
	e.index, e.pending.peaks, e.pending.recent, e.openStreams = nil, nil, nil, nil
	e.inodeLogs.keep(nil)
}

// Record sets Options.Recorder, which receives a sample of each decision, for the following epochs.
// nil stops recording.
func (e *Encoder) Record(r engine.Recorder) { e.opt.Recorder = r }

// prepare sizes the index for the volumes and adds the next part of their old content to it.
func (e *Encoder) prepare(ctx context.Context, changes []VolumeChange) error {
	e.makeIndex(changes)
	if e.effort.Bulk { // processor time is short, and most of the old content came with the same burst
		return nil
	}
	return e.Warm(ctx, changes, e.opt.WarmBytes)
}

// makeIndex ensures that the index can cover all volumes of the group.
func (e *Encoder) makeIndex(volumes []VolumeChange) {
	if e.opt.IndexBytes < 0 {
		return
	}
	limit, total := e.indexLimit(volumes)
	capacity := withGrowth(total)
	if e.index == nil || !e.index.fits(limit, total) {
		e.index = newIndex(limit, capacity)
		e.log.Debug("index of earlier content", "volume_bytes", total, "bytes_max", bytesOf(e.index.table.bitsMax),
			"sub_block_bytes", e.index.sub)
	}
	e.index.allow(limit, capacity)
}

// indexLimit returns the memory limit of the index for the volumes, and their total size.
func (e *Encoder) indexLimit(volumes []VolumeChange) (limit, total int64) {
	for i := range volumes {
		total += volumes[i].Size
	}
	if limit = e.opt.indexBytes(total); e.indexMax > 0 {
		limit = min(limit, e.indexMax)
	}
	return limit, total
}

// withGrowth returns the size for which a new index is made, so that volumes of total bytes can
// grow a little.
func withGrowth(total int64) int64 { return total + total/4 }

// Prepare indexes all old content of the volumes in changes, like Warm without a limit.
func (e *Encoder) Prepare(ctx context.Context, changes []VolumeChange) error {
	if err := e.prepare(ctx, changes); err != nil {
		return err
	}
	return e.Warm(ctx, changes, math.MaxInt64)
}

// readView reads old or new content. A nil view reads as zeroes.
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
