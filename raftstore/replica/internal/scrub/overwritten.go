package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Limits for checking the frames whose blocks a standby disk is about to overwrite.
const (
	checkFrames = 256     // frames that are requested together
	checkedMax  = 1 << 16 // frames that one update remembers as checked

	fetchesAtOnce = 16
	fetchBytesMax = 1 << 20
	fetchTimeout  = 5 * time.Second
	outagePause   = time.Minute // after a request has failed, updates do not wait for the bucket for this long
)

// errUnconfirmed makes a block count as damaged, so that it is stored again while the standby disk
// still has it.
var errUnconfirmed = fmt.Errorf("%w, or its bucket is unreachable", storepack.ErrDamaged)

// checkOverwritten reads the frames that hold the overwritten blocks, and notes the damaged packs
// in the store. It adds the objects that cannot be reached to unusable.
func (s *Scrubber) checkOverwritten(ctx context.Context, o disk.Overwritten, unusable map[uint32]error) error {
	p, err := s.s.Index.Points.Point(o.Group, o.Number)
	if err != nil || p.Find(o.Volume) == nil {
		return store.IgnoreNoPoint(err)
	}

	stored, err := store.NewPoint(p)
	if err != nil {
		return err
	}

	view, seen := s.s.View(stored, o.Volume).ForManyCalls(), map[storepack.Ref]bool{}
	var blocks index.Slot
	var frames []storepack.Ref
	for first, count := range slotParts(o.Blocks) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := view.Blocks(first, blocks[:count]); err != nil {
			return err
		}

		for _, b := range blocks[:count] {
			for _, at := range b.Locs() {
				if at != (index.Loc{}) && !seen[at.Ref] {
					seen[at.Ref] = true
					frames = append(frames, at.Ref)
				}
			}
		}

		if len(frames) >= checkFrames {
			s.checkFrames(ctx, frames, unusable)
			frames = frames[:0]
		}

		if len(seen) >= checkedMax {
			clear(seen)
		}
	}

	s.checkFrames(ctx, frames, unusable)
	return ctx.Err()
}

func (s *Scrubber) checkFrames(ctx context.Context, frames []storepack.Ref, unusable map[uint32]error) {
	slices.SortFunc(frames, func(a, b storepack.Ref) int { return cmp.Or(cmp.Compare(a.Pack, b.Pack), cmp.Compare(a.At, b.At)) })
	local := 0
	for local < len(frames) && !storepack.IsShared(frames[local].Pack) {
		local++
	}

	s.s.PackStore.Check(frames[:local], s.s.DamagedPacks.Note)

	runs := adjacentRuns(frames[local:])
	errs := make([]error, len(runs))
	var fetches errgroup.Group
	fetches.SetLimit(fetchesAtOnce)

	for i, run := range runs {
		fetches.Go(func() error {
			errs[i] = s.checkInBucket(ctx, run)
			return nil
		})
	}

	_ = fetches.Wait() // the results are in errs
	for i, err := range errs {
		s.s.DamagedPacks.Note(runs[i][0].Pack, err)
		if err != nil && !store.IsDamage(err) {
			unusable[runs[i][0].Pack] = errUnconfirmed
		}
	}
}

// adjacentRuns splits sorted frames into runs that one request can fetch.
func adjacentRuns(frames []storepack.Ref) (runs [][]storepack.Ref) {
	for len(frames) > 0 {
		first, n := frames[0], 1
		for n < len(frames) && frames[n].Pack == first.Pack && frames[n].At == frames[n-1].At+frames[n-1].Len && frames[n].At-first.At < fetchBytesMax {
			n++
		}
		runs, frames = append(runs, frames[:n]), frames[n:]
	}
	return runs
}

func (s *Scrubber) checkInBucket(ctx context.Context, run []storepack.Ref) error {
	if failed := s.outage.Load(); s.bucket == nil || failed != nil && time.Since(*failed) < outagePause {
		return storepack.ErrUnreachable
	}
	if err := s.bucket.Err(); errors.Is(err, bucket.ErrUnavailable) || errors.Is(err, storepack.ErrUnreachable) {
		return storepack.ErrUnreachable // the uploads find out when the bucket is back
	}

	limited, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()

	err := s.bucket.CheckFrames(limited, run)
	if errors.Is(err, storepack.ErrUnreachable) && ctx.Err() == nil {
		s.outage.Store(new(time.Now()))
	}
	return err
}
