package replicate

import (
	"cmp"
	"context"
	"runtime"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/fair"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// briefBytes is the size up to which a piece, or the start of an epoch's packs, does not queue
	// behind the backlog of another group, because a flush may be waiting for it.
	briefBytes = 4 << 20

	// stallTime is how long a group keeps its link slots while it neither sends nor queues.
	stallTime = time.Second
)

// share is one group's part of a Pool, and the codec.WorkerPool of its encoder. It is safe for
// concurrent use.
//
// A group with its own bandwidth limit may need minutes for a pack. Such a group therefore takes no
// link slots, and its finished pieces do not count against the pool's memory.
type share struct {
	buffers, workers, link *fair.Share

	pool      *Pool
	limited   func() bool
	waiting   func() bool
	linkBytes func() int64 // nil: not known
	stages    *stages.Meter
	transit   transit
	resends   resendMeter
}

var _ codec.WorkerPool = (*share)(nil)

func newShare(opt Options, m *stages.Meter) *share {
	p := opt.Pool
	never := func() bool { return false }
	s := &share{
		buffers:   p.buffers.Share(),
		workers:   p.workers.Share(),
		link:      p.link.Share(),
		pool:      p,
		limited:   opt.Limited,
		waiting:   opt.Waiting,
		linkBytes: opt.Carried,
		stages:    m,
		transit:   transit{carried: opt.Carried, meter: m},
	}

	if s.limited == nil {
		s.limited = never
	}
	if s.waiting == nil {
		s.waiting = never
	}
	return s
}

// SetWeight changes Options.Weight. Safe for concurrent use.
func (s *Shipper) SetWeight(weight int) {
	weight = cmp.Or(weight, fair.DefaultWeight)
	for _, f := range s.share.all() {
		f.SetWeight(weight)
	}
	s.indexer.memory.setWeight(weight)
}

// Parallelism implements codec.WorkerPool.
func (s *share) Parallelism() int { return s.pool.width }

// Start implements codec.WorkerPool.
func (s *share) Start(ctx context.Context, bytes int64, work func()) (free func(), err error) {
	if s.pool.link.HasWaiters() { // buffers are then held up by the link, so count the wait as link time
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

// AcquireCPU implements codec.WorkerPool. The group is charged for the CPU time that the turn uses.
func (s *share) AcquireCPU(ctx context.Context, bytes int64) (func(), error) {
	rest := s.stages.Work()
	end, err := s.workers.Take(ctx, 0, bytes <= briefBytes)
	if err != nil {
		rest()
		return nil, err
	}

	runtime.LockOSThread() // both readings must come from one thread's clock
	before := threadTime()
	return func() {
		cpu := threadTime() - before
		runtime.UnlockOSThread()
		s.workers.Charge(int64(cpu))
		s.stages.AddCPUTime(cpu)
		end()
		rest()
	}, nil
}

// send waits for a link slot for one pack. The caller must call end once the upload is answered.
// before is the size of the epoch's earlier packs.
func (s *share) send(ctx context.Context, bytes, before int64) (end func(), err error) {
	if s.limited() {
		return func() {}, nil
	}

	leave, err := s.link.Take(ctx, bytes, before < briefBytes)
	if err != nil || s.linkBytes == nil {
		return leave, err
	}

	answered := make(chan struct{})
	go func() {
		defer leave()
		s.waitForLink(answered)
	}()

	return func() { close(answered) }, nil
}

// waitForLink blocks until the upload is answered or is no longer waiting for the link, for example
// because a node's disk hangs.
func (s *share) waitForLink(answered <-chan struct{}) {
	for before := s.linkBytes(); ; {
		select {
		case <-answered:
			return
		case <-time.After(stallTime):
		}
		now := s.linkBytes()
		onLink := now > before || s.waiting()
		if !onLink || s.limited() {
			return
		}
		before = now
	}
}
