package codec

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// wavePieces is how many pieces are encoded against one state of the index. It bounds what waits for Accept: what an earlier wave has learned
// is added at once, and is a miss until the commit.
const wavePieces = 64

// epoch is what the jobs of one epoch have in common. They change nothing of it, nor of the Encoder but its inodeLogs.
type epoch struct {
	enc     *Encoder
	changes []VolumeChange
	byID    map[ident.VolumeID]int // index into changes
	volumes []ident.VolumeID       // of changes
	named   []ident.VolumeID       // by the first frame: those with extents, and all if there are several pieces, which can not agree on numbers later
	pieces  []piece
	trails  map[int][]trail // by index into changes
	written int64           // by hosts, with the rest of its burst, bytes
}

func newEpoch(e *Encoder, changes []VolumeChange) (ep *epoch, err error) {
	ep = &epoch{enc: e, changes: changes, byID: make(map[ident.VolumeID]int, len(changes)), written: e.beside}
	if ep.pieces, err = cut(changes, e.pieceSize); err != nil {
		return nil, err
	}
	for i := range changes {
		c := &changes[i]
		ep.byID[c.Volume], ep.volumes = i, append(ep.volumes, c.Volume)
		if len(c.Extents) > 0 || len(ep.pieces) > 1 {
			ep.named = append(ep.named, c.Volume)
		}
		for _, x := range c.Extents {
			ep.written += x.Len
		}
	}
	return ep, nil
}

// collector has the pieces of an epoch encoded, and takes what they became in order. Used by the goroutine of Encode.
type collector struct {
	*epoch
	put     func(pack.Pack) error
	summary Summary
	small   pack.Pack // frames of pieces that became too little for a pack of their own
	done    int       // pieces
}

// running is a job that the crew has.
type running struct {
	job   *job
	free  func()
	ended chan error
}

func (c *collector) run(ctx context.Context) error {
	for i := range c.changes {
		c.summary.Volumes = append(c.summary.Volumes, VolumeSummary{Volume: c.changes[i].Volume, State: c.changes[i].State})
	}
	for wave := range slices.Chunk(c.pieces, wavePieces) {
		c.enc.insertPending()
		if err := c.wave(ctx, wave); err != nil {
			return err
		}
	}
	return c.putSmall()
}

// wave encodes pieces side by side. No job runs any more when it returns.
func (c *collector) wave(ctx context.Context, pieces []piece) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	width := c.enc.opt.Crew.Width()
	if c.enc.opt.Recorder != nil { // it wants its samples in order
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

// start hands pieces to the crew as slots become free. They get their memory in order, so the one that is waited for never lacks it.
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

// take adds the next piece to the epoch.
func (c *collector) take(j *job) error {
	for i := range j.summary.Volumes {
		c.summary.Volumes[i].add(&j.summary.Volumes[i])
	}
	c.enc.pending.add(&j.lesson)
	c.enc.decisions.keep(j.priced)
	for i, p := range j.packs {
		if !p.ID.IsZero() || len(c.small.Bytes) >= packMin {
			if err := c.putSmall(); err != nil {
				return err
			}
		}
		c.enc.packaged = (float64(c.done) + float64(i+1)/float64(len(j.packs))) / float64(len(c.pieces))
		if p.ID.IsZero() {
			c.join(p, j.largest)
		} else if err := c.hand(p); err != nil {
			return err
		}
	}
	c.done++
	return nil
}

// join adds the frames of p to those of other small pieces.
func (c *collector) join(p pack.Pack, payer share) {
	if len(c.small.Bytes) == 0 {
		c.small = p
		c.pay(&c.summary, payer, pack.HeaderBytes)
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
	p.Ref = refOf(p.Bytes)
	return c.hand(p)
}

func (c *collector) hand(p pack.Pack) error {
	c.summary.Packs = append(c.summary.Packs, p.Ref)
	if err := c.put(p); err != nil {
		return fmt.Errorf("pack %d of the epoch: %w", len(c.summary.Packs)-1, err)
	}
	return nil
}
