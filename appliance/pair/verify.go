package pair

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/target/backoff"
)

const (
	verifyRetry      = time.Hour // after a scheduled comparison has failed
	verifySlowdown   = 4         // a scheduled comparison runs this many times slower than a resync
	progressInterval = time.Second / 4
)

// Verify compares both copies while hosts keep writing, and repairs the primary's blocks. If
// differences remain, the next resync compares everything.
func (s *Supervisor) Verify(ctx context.Context, report func(api.Progress)) (api.PairVerification, error) {
	return s.verify(ctx, s.opt.ResyncRate, report)
}

func (s *Supervisor) verify(ctx context.Context, rate int64, report func(api.Progress)) (api.PairVerification, error) {
	seen := s.seen.Load()
	switch {
	case !seen.state.isMember():
		return api.PairVerification{}, errSingle
	case !seen.mirrors():
		return api.PairVerification{}, refusal(vote.ErrNotInSync)
	}

	if err := s.yieldIfDamaged(seen); err != nil {
		return api.PairVerification{}, api.Advise(fmt.Errorf("%w: this gateway's copy is damaged, so it hands the hosts to the secondary: %v", api.ErrDiffers, err),
			"%s", api.Step("keep the secondary running; to follow the repair", "weir pair status --watch"))
	}

	l := seen.mirror.link.Load()
	reporting, stop := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() {
		for backoff.Sleep(reporting, progressInterval) == nil {
			p := l.Stats().Verify
			report(api.Progress{What: "comparing the copies", Done: p.DoneBytes, Total: p.TotalBytes, Unit: "bytes"})
		}
	})

	found, err := l.Verify(ctx, mirror.ScanOptions{
		Rate: rate,
		Check: func(path string, off, n int64) error {
			_ = seen.turn.gateway.CheckRange(ctx, path, off, n) // a group that is closing is only compared
			return nil
		},
	})

	stop()
	reporter.Wait()
	if err != nil {
		return api.PairVerification{}, fmt.Errorf("%w: the comparison was interrupted: %w", api.ErrUnavailable, err)
	}

	result := api.PairVerification{Time: time.Now(), Bytes: found.Bytes}
	for _, d := range found.Differences {
		result.Differ = append(result.Differ, d.String())
	}

	s.recordVerification(result)
	return result, nil
}

// mirrors reports whether this member is the primary of a pair in sync.
func (seen *snapshot) mirrors() bool {
	return seen.view.Serving && seen.view.InSync && seen.mirror != nil
}

func (s *Supervisor) recordVerification(result api.PairVerification) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.state.Compared, s.state.Differ = result.Time, len(result.Differ) > 0
	s.mustSave()
	s.verified.Store(&result)
	s.publish()
	if s.state.Differ {
		s.opt.Event("error", "pair.differs", "the copies of the two gateways differ: "+result.Differ[0])
	} else {
		s.opt.Event("info", "pair.verified", "the copies of the two gateways are equal")
	}
}

// verifyRegularly compares the copies once per Options.VerifyEvery.
func (s *Supervisor) verifyRegularly() {
	for s.opt.VerifyEvery > 0 && s.ctx.Err() == nil {
		// The snapshot is replaced at every tick while the pair is in sync.
		s.await(s.ctx, func(seen *snapshot) bool {
			return seen.mirrors() && time.Since(seen.state.Compared).Abs() >= s.opt.VerifyEvery
		})
		if _, err := s.verify(s.ctx, s.opt.ResyncRate/verifySlowdown, func(api.Progress) {}); err != nil && s.ctx.Err() == nil {
			s.opt.Log.Warn("the scheduled comparison of the copies has failed, and is repeated later", "err", err)
			_ = backoff.Sleep(s.ctx, min(verifyRetry, s.opt.VerifyEvery))
		}
	}
}
