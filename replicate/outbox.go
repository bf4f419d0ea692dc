package replicate

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
)

// outbox puts the packs of one epoch while it is still being encoded, a few at a time. A first pack that is small is
// kept back: if it stays the only one it travels with the commit and saves a round trip. Used by one goroutine.
type outbox struct {
	ctx   context.Context
	puts  *errgroup.Group
	send  func(ctx context.Context, p pack.Pack, on Loan) error
	loans *loans      // nil: nothing is borrowed
	kept  []pack.Pack // at most one
	begun bool        // a pack has been put
	again bool        // the provider may have packs of the epoch from an earlier session: each is asked for before it is sent

	share *share
}

// newOutbox returns an outbox for one epoch. wait must be called, whatever happens.
func newOutbox(ctx context.Context, to Provider, group ident.GroupID, term uint64, loans *loans, s *share) *outbox {
	o, m := &outbox{share: s, loans: loans}, s.stages
	o.puts, o.ctx = errgroup.WithContext(ctx)
	o.puts.SetLimit(putsInFlight)
	o.send = func(ctx context.Context, p pack.Pack, on Loan) error {
		return timed(ctx, m, func(ctx context.Context) error {
			if o.again {
				if has, err := to.HasPack(ctx, group, term, p.Ref); err == nil && has {
					m.Spared(int64(p.Size))
					return nil
				} // without an answer it is sent, which tells what is wrong
			}
			if len(p.Lent) > 0 {
				if err := loans.lender.PutBorrowed(ctx, group, term, on, p); err == nil || ctx.Err() != nil {
					for _, l := range p.Lent {
						m.Spared(int64(l.Blocks) * pack.LentBlock)
					}
					return err
				} // whatever kept it from being lent: a whole pack does not depend on that
			}
			m.Offered(int64(p.Size))
			return to.PutPack(ctx, group, term, p)
		})
	}
	return o
}

// put takes p; it blocks while enough is in flight and fails once any put has failed.
func (o *outbox) put(p pack.Pack) error {
	if o.ctx.Err() != nil {
		return context.Cause(o.ctx)
	}
	if !o.begun && len(o.kept) == 0 && p.Size <= inlineBytesMax && len(p.Lent) == 0 {
		o.kept = append(o.kept, p)
		return nil
	}
	before := o.share.stages.Enter(stages.Sending) // until there is room to send more
	defer o.share.stages.Enter(before)
	for _, k := range append(o.kept, p) {
		var on Loan
		if len(k.Lent) > 0 {
			on, _ = o.loans.terms()
		}
		end, err := o.share.send(o.ctx, int64(k.Size), !o.begun)
		if err != nil {
			return context.Cause(o.ctx)
		}
		o.begun = true
		o.puts.Go(func() error {
			defer end()
			return o.send(o.ctx, k, on)
		})
	}
	o.kept = nil
	return nil
}

// wait returns when every put has been answered, with the pack that was kept back or the first error.
func (o *outbox) wait() ([]pack.Pack, error) {
	if err := o.puts.Wait(); err != nil {
		return nil, err
	}
	return o.kept, nil
}
