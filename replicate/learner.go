package replicate

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/target/backoff"
)

// learner reads what the volumes of a group held before its encoder was made, after a restart for one, so that copies of that are
// found. It begins with the first epoch: a group that nobody writes to is left alone. One learner of the process reads at a time, on a
// thread of low priority, and pauses for learnPause times as long as it took: what delays it, a busy disk or processor, makes it slower.
type learner struct {
	group   *intercept.Group
	encoder *codec.Encoder
	memory  *indexClaim
	log     *slog.Logger
	epoch   chan struct{} // has something when an epoch was committed

	// using is locked by whoever uses the encoder. The shipper does from taking an epoch until that is committed or given back: packs that
	// are made anew after a break must be those that were sent.
	using sync.Mutex
}

const learnPause = 9

// learning is the turn to read.
var learning = make(chan struct{}, 1)

func newLearner(group *intercept.Group, encoder *codec.Encoder, memory *indexClaim, log *slog.Logger) *learner {
	limit, _ := memory.report(0)
	encoder.LimitIndex(limit)
	return &learner{group: group, encoder: encoder, memory: memory, log: log, epoch: make(chan struct{}, 1)}
}

// committed tells that there is a point whose content can be learned.
func (l *learner) committed() {
	select {
	case l.epoch <- struct{}{}:
	default:
	}
}

// unlock ends a use of the encoder, with fit.
func (l *learner) unlock() bool {
	defer l.using.Unlock()
	return l.fit()
}

// fit keeps the index within the budget, and reports whether it was dropped. Called by who uses the encoder.
func (l *learner) fit() bool {
	limit, drop := l.memory.report(l.encoder.IndexMemory())
	if l.encoder.LimitIndex(limit); drop {
		l.encoder.DropIndex()
		l.log.Debug("the index of earlier content makes room; it is learned again after the next epoch", "bytes_max", limit)
	}
	return drop
}

// run learns until ctx ends. It has a thread only while it reads.
func (l *learner) run(ctx context.Context) {
	defer l.memory.report(0)
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-l.epoch:
			l.learn(ctx)
		case <-l.memory.drop:
			l.using.Lock()
			l.unlock()
		}
	}
}

// learn makes all known that the encoder does not know of the volumes yet, unless ctx ends or the index has to go.
func (l *learner) learn(ctx context.Context) {
	began, known := time.Now(), int64(0)
	for {
		l.using.Lock()
		s := l.encoder.Scan(l.volumes(), math.MaxInt64)
		l.using.Unlock()
		if s == nil {
			break
		}
		if inBackground(func() error { return l.read(ctx, s) }) != nil {
			return
		}
		l.using.Lock()
		if known += l.encoder.Learn(s); l.unlock() {
			return
		}
	}
	if known > 0 {
		l.log.Info("earlier content is known; copies of it are found", "group", l.group.ID(), "bytes", known, "took", time.Since(began))
	}
}

// read reads s to its end.
func (l *learner) read(ctx context.Context, s *codec.Scan) error {
	for more := true; more; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case learning <- struct{}{}:
		}
		began := time.Now()
		more = s.Read()
		_ = backoff.Sleep(ctx, learnPause*time.Since(began)) // the loop looks at ctx
		<-learning
	}
	return ctx.Err()
}

// volumes are those that have a committed point, as they are now.
func (l *learner) volumes() (list []codec.VolumeChange) {
	states := l.group.Ledger().States
	for _, v := range l.group.Volumes() {
		if _, ok := states[v.ID()]; ok {
			list = append(list, codec.VolumeChange{Volume: v.ID(), Size: v.Size(), Old: present{v}})
		}
	}
	return list
}

// present is a volume as it is now. What is found in it is looked for in the previous point: where the two differ, in vain.
type present struct{ volume *intercept.Volume }

// ReadAt implements codec.View.
func (p present) ReadAt(b []byte, off int64) error {
	n := max(0, min(int64(len(b)), p.volume.Size()-off))
	clear(b[n:])
	return p.volume.Inspect(b[:n], off)
}

// DataFrom implements codec.Sparse.
func (p present) DataFrom(off, end int64) int64 { return p.volume.DataFrom(off, end) }
