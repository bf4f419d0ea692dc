package codec

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// wavePieces is the number of pieces in a wave, which is encoded against one state of the index. It
// bounds the index entries that wait for Accept: those of earlier waves are inserted immediately,
// and fail to match until the epoch is committed.
const wavePieces = 64

// epoch is the state shared by the jobs of one epoch. Jobs modify neither this state nor the
// Encoder, except for Encoder.inodeLogs.
type epoch struct {
	enc     *Encoder
	changes []VolumeChange
	byID    map[ident.VolumeID]int // index into changes
	volumes []ident.VolumeID       // of changes
	named   []ident.VolumeID       // listed in the first frame: volumes with extents, or all if several pieces must share the numbering
	pieces  []piece
	sizes   packSizes
	trails  map[int][]trail // by index into changes
	written int64           // bytes written by hosts, including the rest of the burst

	resumable bool // its packs are recorded in the Encoder's ResumeLog
}

func newEpoch(e *Encoder, changes []VolumeChange) (ep *epoch, err error) {
	ep = &epoch{
		enc:     e,
		changes: changes,
		byID:    make(map[ident.VolumeID]int, len(changes)),
		written: e.effort.BurstBytes,
	}

	if ep.pieces, err = cut(changes, e.pieceSize); err != nil {
		return nil, err
	}
	ep.sizes = e.opt.packSizesFor(ep.pieces)
	ep.resumable = ep.canResume()

	for i := range changes {
		c := &changes[i]
		ep.byID[c.Volume], ep.volumes = i, append(ep.volumes, c.Volume)
		if len(c.Extents) > 0 || len(ep.pieces) > 1 || ep.resumable || ep.staged() {
			ep.named = append(ep.named, c.Volume)
		}
		for _, x := range c.Extents {
			ep.written += x.Len
		}
	}

	if ep.staged() {
		ep.nameStaging()
	}
	return ep, nil
}

// collector starts the jobs of an epoch and collects their results in order. It is used by the
// goroutine of Encode.
type collector struct {
	*epoch
	put     func(pack.Pack) error
	summary Summary
	small   pack.Pack // accumulates the frames of pieces that are too small for a pack of their own
	done    int       // pieces collected so far

	state leaf.State // the sum of the changes to the state hashes so far
	end   *PackEnd   // of the pack that was last emitted or added to small

	doneWeight, weight int64 // of the pieces collected so far, and of all; see piece.weight

	resumed float64 // the progress of the packs that were kept from an earlier attempt
}

// running is a job that has been handed to the WorkerPool.
type running struct {
	job   *job
	free  func()
	ended chan error
}

func (c *collector) run(ctx context.Context) error {
	for i := range c.changes {
		c.summary.Volumes = append(c.summary.Volumes, VolumeSummary{Volume: c.changes[i].Volume, State: c.changes[i].State})
	}
	if c.resumable {
		if err := c.resume(ctx); err != nil {
			return err
		}
	}

	c.doneWeight = piecesWeight(c.pieces[:c.done])
	c.weight = piecesWeight(c.pieces)

	for wave := range slices.Chunk(c.pieces[c.done:], wavePieces) {
		c.enc.insertPending()
		if err := c.wave(ctx, wave); err != nil {
			return err
		}
	}
	return c.putSmall()
}

// wave encodes pieces in parallel. All of their jobs have ended when it returns.
func (c *collector) wave(ctx context.Context, pieces []piece) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	width := c.enc.opt.Crew.Parallelism()
	if c.enc.opt.Recorder != nil { // a Recorder needs its samples in order
		width = 1
	}

	started, slots := make(chan running, width), make(chan struct{}, width)
	go c.start(ctx, pieces, slots, started)

	for r := range started {
		if failed := <-r.ended; err == nil {
			if err = failed; err == nil {
				err = c.take(r.job)
			}
		}
		if err != nil {
			cancel()
		}
		r.free()
		<-slots
	}

	return err
}

// start hands pieces to the WorkerPool as slots become free. Pieces acquire memory in order, so
// later pieces cannot starve the one that the collector waits for.
func (ep *epoch) start(ctx context.Context, pieces []piece, slots chan<- struct{}, started chan<- running) {
	defer close(started)

	for _, p := range pieces {
		slots <- struct{}{}
		j, ended := &job{epoch: ep, piece: p}, make(chan error, 1)
		var free func()
		err := ctx.Err()
		if err == nil {
			free, err = ep.enc.opt.Crew.Start(ctx, p.bytes+p.zeroes, func() { ended <- j.run(ctx) })
		}

		if err != nil {
			ended <- err
			started <- running{j, func() {}, ended}
			return
		}

		started <- running{j, free, ended}
	}
}

// addResults adds the statistics of a job and its updates of the Encoder to the epoch.
func (c *collector) addResults(j *job) {
	for i := range j.summary.Volumes {
		c.summary.Volumes[i].add(&j.summary.Volumes[i])
	}

	c.state = c.state.Plus(j.summary.stateChange())
	c.enc.pending.add(&j.update)
	c.enc.decisions.keep(j.priced)
}

// take adds the result of the next job to the epoch.
func (c *collector) take(j *job) error {
	ends := c.endsOfPacks(j)
	markDue := c.resumable && (c.done+1)%piecesPerMark == 0 && j.hasBulkPacks()
	c.addResults(j)

	// The packs of a piece count in proportion to their sizes.
	var packBytes, takenBytes int
	for _, p := range j.packs {
		packBytes += len(p.Bytes)
	}

	// An earlier attempt may have sent the start of the piece.
	weightBefore := max(float64(c.doneWeight), c.resumed*float64(c.weight))
	weightLeft := max(float64(c.doneWeight+j.piece.weight())-weightBefore, 0)

	for i, p := range j.packs {
		if !p.ID.IsZero() && !pack.IsBulk(p.Bytes) || len(c.small.Bytes) >= c.sizes.least { // only wire packs have an order
			if err := c.putSmall(); err != nil {
				return err
			}
		}

		takenBytes += len(p.Bytes)
		ofPiece := float64(takenBytes) / float64(packBytes)
		c.enc.packaged = (weightBefore + ofPiece*weightLeft) / float64(c.weight)

		c.end = ends[i]
		if p.ID.IsZero() {
			c.join(p, j.largest)
		} else if err := c.emit(p); err != nil {
			return err
		}
	}

	c.doneWeight += j.piece.weight()
	c.done++
	if markDue {
		return c.putSmall()
	}
	return nil
}

// join adds the frames of p to those of other small pieces.
func (c *collector) join(p pack.Pack, payer share) {
	if len(c.small.Bytes) == 0 {
		c.small = p
		c.addCost(&c.summary, payer, pack.HeaderBytes)
		return
	}
	for _, l := range p.Lent {
		l.At += len(c.small.Bytes) - pack.HeaderBytes
		c.small.Lent = append(c.small.Lent, l)
	}
	c.small.Bytes = append(c.small.Bytes, p.Bytes[pack.HeaderBytes:]...)
}

func (c *collector) putSmall() error {
	p := c.small
	if c.small = (pack.Pack{}); len(p.Bytes) == 0 {
		return nil
	}
	p.Ref = c.finishPack(p.Bytes)
	return c.emit(p)
}

func (c *collector) emit(p pack.Pack) error {
	if c.resumable {
		mark := Mark{Pack: p.Ref, Progress: c.enc.packaged}
		if len(c.small.Bytes) == 0 { // otherwise earlier frames are still to come
			mark.End = c.end
		}
		c.enc.resumeLog.Add(mark)
	}
	return c.list(p)
}

// list adds p to the packs of the epoch, and passes it to put.
func (c *collector) list(p pack.Pack) error {
	c.summary.Packs = append(c.summary.Packs, p.Ref)
	if err := c.put(p); err != nil {
		return fmt.Errorf("pack %d of the epoch: %w", len(c.summary.Packs)-1, err)
	}
	return nil
}
