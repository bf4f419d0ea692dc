package gc

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

const (
	gainDivisor  = 32 // a cold pack is rewritten if that saves one part in this many
	sampleFrames = 8  // frames that are compressed to estimate the gain

	// openBytesMin is the size from which a pack is closed because it has become cold.
	openBytesMin = 256 << 10
)

// RunCold deduplicates and recompresses each pack when it has become cold, until the store is
// closed. It is not used with a bucket.
func (c *Compactor) RunCold() {
	c.s.LowerPriority()
	for wait := c.opt.ColdAfter; backoff.Sleep(c.s.Ctx, wait) == nil; {
		var err error
		wait, err = c.ShrinkCold(c.s.Ctx, c.opt.ColdAfter)
		if err != nil && c.s.Ctx.Err() == nil && !errors.Is(err, errNoDomain) {
			c.s.Opt.Logger.Error("replica: cannot deduplicate store packs; no data is affected", "again_in", wait, "err", err)
		}
	}
}

// ShrinkCold examines the packs that have reached the given age, starting at the saved position. It
// returns the delay until the next call.
func (c *Compactor) ShrinkCold(ctx context.Context, age time.Duration) (time.Duration, error) {
	pace := &pacer{cores: c.opt.Workers, workers: c.opt.Compressors}
	last, err := c.s.Index.Packs.Examined()
	for err == nil {
		no, created := c.s.PackStore.After(last)
		if no == 0 {
			break
		}
		if wait := age - time.Since(created); wait > 0 {
			return wait, nil
		}
		if done, err := c.examine(ctx, pace, no); !done || err != nil {
			return age, err
		}
		last, err = no, errors.Join(c.s.Index.Packs.SetExamined(no), ctx.Err())
	}

	return age, err
}

// examine shrinks one pack if that is worthwhile. done is false if the pack is still being written.
func (c *Compactor) examine(ctx context.Context, pace *pacer, no uint32) (done bool, err error) {
	state, err := c.s.Index.Packs.State(no)
	if err != nil || state.Cold {
		return true, err
	}

	size, began := c.s.PackStore.Size(no), time.Now()
	if size >= openBytesMin {
		err = c.s.PackStore.Finish(no)
	}
	if err != nil || size > 0 && !c.s.PackStore.Closed(no) {
		return false, err
	}
	if c.s.Index.Packs.Usage(no).Live == 0 {
		return true, c.deleter.DeleteDead()
	}

	o, err := c.s.Owners()
	if err != nil {
		return false, err
	}

	pace.observe(sampleLoad())

	workers, pause := pace.plan(c.s.TransferredWithin(transferGap))
	pace.charge(func() {
		err = c.withJob(o, no, true, func(j *job) error {
			if gain := j.gain(); gain*gainDivisor < size && (gain+j.deltaGain())*gainDivisor < size {
				return j.keep()
			}
			return j.rewriteWith(ctx, pace, workers)
		})
	})

	if errors.Is(err, keys.ErrKey) { // a key may be lost for good, and must not hold up the other packs
		c.s.Opt.Logger.Warn("replica: a store pack is not deduplicated", "pack", no, "err", err)
		err = nil
	}

	deleteErr := c.deleter.DeleteDead()
	err = errors.Join(err, deleteErr)
	_ = backoff.Sleep(ctx, time.Duration(pause*float64(min(time.Since(began), pauseMax)))) // the caller checks ctx
	return true, err
}

// rewriteWith is like rewrite, but compresses on several cores. The packs themselves are not
// examined concurrently, because each must find the blocks of those before it.
func (j *job) rewriteWith(ctx context.Context, pace *pacer, workers int) error {
	if workers > 1 {
		j.compressors = storepack.StartCompressors(workers, func(work func()) {
			j.s.LowerPriority()
			pace.charge(work)
		})
		defer j.compressors.Close()
	}
	return j.rewrite(ctx)
}

// gain estimates the bytes that rewriting the pack would save without deltas.
func (j *job) gain() (bytes int64) {
	var frames []storepack.Ref
	for _, d := range j.domains {
		seen := map[leaf.Leaf]bool{}
		for _, id := range d.groups {
			for _, f := range j.frames[id] {
				if f.IsReference() || len(f.Head.Blocks) == 0 {
					continue
				}
				frames = append(frames, f.Ref)
				bytes += d.duplicateBytes(&f, seen)
			}
		}
	}

	return bytes + j.compressionGain(frames)
}

// duplicateBytes returns the size of the blocks of f that probably have a copy in another pack or
// in seen, and adds its leaves to seen.
func (d *domain) duplicateBytes(f *store.Frame, seen map[leaf.Leaf]bool) (bytes int64) {
	for _, k := range f.Head.Blocks {
		at, wanted := d.copies[k.Leaf]
		if at != (index.Loc{}) || seen[k.Leaf] {
			bytes += int64(f.BlockBytes())
		}
		if wanted {
			seen[k.Leaf] = true
		}
	}
	return bytes
}

func (j *job) compressionGain(frames []storepack.Ref) (bytes int64) {
	for some := range slices.Chunk(frames, len(frames)/sampleFrames+1) {
		bytes += int64(len(some) * j.s.PackStore.ColdGain(some[len(some)/2]))
	}
	return max(0, bytes)
}

// keep makes the pack a cold pack as it is.
func (j *job) keep() error {
	for _, d := range j.domains {
		maps.DeleteFunc(d.copies, func(_ leaf.Leaf, at index.Loc) bool { return at != (index.Loc{}) })
		if err := j.addHints(d, j.no, slices.Collect(maps.Keys(d.copies))); err != nil {
			return err
		}
	}
	return j.s.Index.Packs.UpdateState(j.no, func(s *index.PackState) { s.Cold = true })
}
