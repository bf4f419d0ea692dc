package replicate

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// outbox uploads the packs of one epoch, a few at a time, while the epoch is still being encoded.
// It holds back a small first pack: if no other follows, that pack is sent with the commit, which
// saves a round trip. An outbox is used by one goroutine.
type outbox struct {
	ctx      context.Context
	puts     *errgroup.Group
	inFlight *semaphore.Weighted // bytes
	send     func(ctx context.Context, p pack.Pack, on DedupChallenge) error
	stored   func(pack.ID) // is called for each pack that the provider has; may be nil
	dedup    *epochDedup   // nil: no deduplication
	held     []pack.Pack   // the pack that is held back, at most one
	queued   int64         // bytes of the packs whose uploads have started
	end      ident.Seq     // of the epoch
	resuming bool          // an earlier session has ended, so ask whether the provider has or would refuse each pack

	share        *share
	deduplicated atomic.Int64 // bytes of blocks that were sent only as references
}

// newOutbox returns an outbox for one epoch. The caller must always call wait.
func newOutbox(ctx context.Context, to Provider, group ident.GroupID, term uint64, dedup *epochDedup, s *share) *outbox {
	o, m := &outbox{share: s, dedup: dedup}, s.stages
	o.puts, o.ctx = errgroup.WithContext(ctx)
	o.inFlight = semaphore.NewWeighted(int64(s.pool.puts) * pack.MaxBytes)

	transfer := func(ctx context.Context, p pack.Pack, on DedupChallenge) error {
		if len(p.Lent) > 0 {
			err := dedup.lender.PutBorrowed(ctx, group, term, on, p)
			if err == nil {
				skipped := int64(p.Size) - linkBytesOf(p)
				m.PackSkipped(skipped)
				o.deduplicated.Add(skipped)
				s.resends.packSent(o.end, p.ID, linkBytesOf(p))
			}
			if err == nil || isRefusal(err) || ctx.Err() != nil {
				return err
			}
		} // if deduplication has failed, the whole pack is sent

		m.PackQueued(int64(p.Size))
		if err := to.PutPack(ctx, group, term, p); err != nil {
			return err
		}
		s.resends.packSent(o.end, p.ID, int64(p.Size))
		return nil
	}

	o.send = func(ctx context.Context, p pack.Pack, on DedupChallenge) error {
		return timed(s.resends.forUpload(ctx), m, func(ctx context.Context) error {
			ask := spaceQueryFor(to, group, term, p.Ref)
			stored, err := s.pool.full.check(ctx, o.resuming, ask)
			if err != nil {
				return err
			}
			if stored {
				m.PackSkipped(int64(p.Size))
				return nil
			}

			return s.pool.full.upload(ctx, ask, func(ctx context.Context) error { return transfer(ctx, p, on) })
		})
	}

	return o
}

// put queues p for upload. It blocks while too many uploads are in flight, and fails once any
// upload has failed.
func (o *outbox) put(p pack.Pack) error {
	if o.ctx.Err() != nil {
		return context.Cause(o.ctx)
	}

	if o.queued == 0 && len(o.held) == 0 && p.Size <= inlineBytesMax && len(p.Lent) == 0 {
		o.held = append(o.held, p)
		return nil
	}

	before := o.share.stages.Enter(stages.Sending) // while waiting for an upload slot
	defer o.share.stages.Enter(before)

	for _, k := range append(o.held, p) {
		var on DedupChallenge
		if len(k.Lent) > 0 {
			on, _ = o.dedup.terms()
		}

		if o.inFlight.Acquire(o.ctx, int64(k.Size)) != nil {
			return context.Cause(o.ctx)
		}
		end, err := o.share.send(o.ctx, int64(k.Size), o.queued)
		if err != nil {
			return context.Cause(o.ctx)
		}

		o.queued += int64(k.Size)
		inOrder := rpc.WithTicket(o.ctx)
		o.puts.Go(func() error {
			defer o.inFlight.Release(int64(k.Size))
			defer end()
			err := o.send(inOrder, k, on)
			if err == nil && o.stored != nil {
				o.stored(k.ID)
			}
			return err
		})
	}

	o.held = nil
	return nil
}

// wait waits for all uploads. It returns the pack that was held back, if any, or the first error.
func (o *outbox) wait() ([]pack.Pack, error) {
	if err := o.puts.Wait(); err != nil {
		return nil, err
	}
	return o.held, nil
}

// linkBytesOf returns the size of p without the blocks that are sent only as references.
func linkBytesOf(p pack.Pack) int64 {
	bytes := int64(p.Size)
	for _, lent := range p.Lent {
		bytes -= int64(lent.Blocks) * pack.DedupBlockBytes
	}
	return bytes
}
