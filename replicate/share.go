package replicate

import (
	"cmp"
	"context"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/fair"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// briefBytes is the size up to which a piece does not wait for a neighbour's long one: a flush may wait for it.
	briefBytes = 1 << 20

	// stallTime is how long a group that gets no byte over the link keeps its turns there.
	stallTime = time.Second
)

// share is one group's part of a Pool, and the crew of its encoder. Safe for concurrent use.
//
// A group with a limit of its own may need minutes for a pack. So it takes no turns on the link, and its finished pieces wait outside the
// pool's memory.
type share struct {
	buffers, workers, link *fair.Share

	pool    *Pool
	limited func() bool
	carried func() int64 // nil: not known
	stages  *stages.Meter
}

var _ codec.Crew = (*share)(nil)

func newShare(opt Options, m *stages.Meter) *share {
	p := opt.Pool
	s := &share{p.buffers.Share(), p.workers.Share(), p.link.Share(), p, opt.Limited, opt.Carried, m}
	if s.limited == nil {
		s.limited = func() bool { return false }
	}
	return s
}

// SetWeight changes Options.Weight. Safe for concurrent use.
func (s *Shipper) SetWeight(weight int) {
	weight = cmp.Or(weight, weightDefault)
	for _, f := range []*fair.Share{s.share.buffers, s.share.workers, s.share.link} {
		f.SetWeight(weight)
	}
	s.learner.memory.setWeight(weight)
}

// Width implements codec.Crew.
func (s *share) Width() int { return s.pool.width }

// Start implements codec.Crew.
func (s *share) Start(ctx context.Context, bytes int64, work func()) (free func(), err error) {
	if s.pool.link.Crowded() { // then it is the link that keeps the memory from coming free
		defer s.stages.Await()()
	}
	if free, err = s.buffers.Take(ctx, min(bytes, codec.PieceMemory), bytes <= briefBytes); err != nil {
		return nil, err
	}
	goBackground(func() {
		if work(); s.limited() {
			free()
		}
	})
	return free, nil
}

// Turn implements codec.Crew. A turn costs its processor time.
func (s *share) Turn(ctx context.Context, bytes int64) (func(), error) {
	rest := s.stages.Work()
	end, err := s.workers.Take(ctx, 0, bytes <= briefBytes)
	if err != nil {
		rest()
		return nil, err
	}
	before := threadTime()
	return func() {
		cpu := threadTime() - before
		s.workers.Charge(int64(cpu))
		s.stages.Packaged(cpu)
		end()
		rest()
	}, nil
}

// send waits for a turn on the link for a pack; end must follow its answer. The first of an epoch, most often the only one, counts as brief.
func (s *share) send(ctx context.Context, bytes int64, first bool) (end func(), err error) {
	if s.limited() {
		return func() {}, nil
	}
	leave, err := s.link.Take(ctx, bytes, first)
	if err != nil || s.carried == nil {
		return leave, err
	}
	answered := make(chan struct{})
	go func() {
		defer leave()
		s.whileCarried(answered)
	}()
	return func() { close(answered) }, nil
}

// whileCarried returns when a pack is answered, or when it is not the link that it waits for: the group's nodes may lack a quorum.
func (s *share) whileCarried(answered <-chan struct{}) {
	for before := s.carried(); ; {
		select {
		case <-answered:
			return
		case <-time.After(stallTime):
		}
		now := s.carried()
		if now <= before || s.limited() {
			return
		}
		before = now
	}
}
