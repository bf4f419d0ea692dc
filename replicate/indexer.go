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

// indexer maintains the encoder's index of earlier content across restarts. It saves the index to a
// file and loads it for the first epoch (indexfile.go). It also scans the parts of the volumes that
// the file lacks. The scan starts after the first commit, so a group without writes is never
// scanned.
//
// Only one indexer in the process reads at a time, on a low-priority thread. After each read it
// pauses for indexPause times the duration of the read, so it slows down when the disk or CPU is
// busy.
type indexer struct {
	group   *intercept.Group
	encoder *codec.Encoder
	memory  *indexClaim
	log     *slog.Logger
	epoch   chan struct{} // signalled when an epoch is committed

	saveDelay time.Duration // the constant saveDelay, except in tests

	// encoderLock guards the encoder. The Shipper holds it from taking an epoch until the epoch is
	// committed or returned, because packs that are rebuilt after a broken session must equal those
	// already sent.
	encoderLock sync.Mutex
}

const indexPause = 9

// indexingSlot is the semaphore that lets one indexer read at a time.
var indexingSlot = make(chan struct{}, 1)

func newIndexer(group *intercept.Group, encoder *codec.Encoder, memory *indexClaim, log *slog.Logger) *indexer {
	limit, _ := memory.report(0)
	encoder.LimitIndex(limit)
	return &indexer{
		group:     group,
		encoder:   encoder,
		memory:    memory,
		log:       log,
		epoch:     make(chan struct{}, 1),
		saveDelay: saveDelay,
	}
}

// committed signals that there is a point whose content can be indexed. It does not block.
func (l *indexer) committed() {
	select {
	case l.epoch <- struct{}{}:
	default:
	}
}

// unlock calls enforceBudget, releases l.encoderLock and returns whether the index was dropped.
func (l *indexer) unlock() bool {
	defer l.encoderLock.Unlock()
	return l.enforceBudget()
}

// enforceBudget keeps the index within its budget, and reports whether the index was dropped. The
// caller must hold l.encoderLock.
func (l *indexer) enforceBudget() bool {
	limit, drop := l.memory.report(l.encoder.IndexMemory())
	if l.encoder.LimitIndex(limit); drop {
		l.encoder.DropIndex()
		l.log.Debug("the index of earlier content was dropped to free memory; it is loaded or rebuilt with the next epoch", "bytes_max", limit)
	}
	return drop
}

// run indexes content and saves the index until ctx ends, and then saves it once more. It occupies
// a thread only while it reads or writes.
func (l *indexer) run(ctx context.Context) {
	defer l.memory.report(0)
	defer l.save(func(time.Duration) error { return nil })

	var due <-chan time.Time // nil: no save is scheduled
	var earliest time.Time
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-l.epoch:
			if l.indexAll(ctx); due == nil {
				due = time.After(max(l.saveDelay, time.Until(earliest)))
			}
		case <-due:
			pause := l.saveIfChanged(ctx)
			due, earliest = nil, time.Now().Add(pause)
		case <-l.memory.drop:
			l.saveIfChanged(ctx)
			l.encoderLock.Lock()
			l.unlock()
		}
	}
}

// indexAll indexes all volume content that the encoder has not seen yet. It stops early if ctx ends
// or the index is evicted.
func (l *indexer) indexAll(ctx context.Context) {
	began, known := time.Now(), int64(0)
	saveAt := began.Add(savePause)
	for l.group.LocalCopy() == intercept.FullCopy { // otherwise content is indexed only as it is sent
		l.encoderLock.Lock()
		s := l.encoder.Scan(l.volumes(), math.MaxInt64)
		l.encoderLock.Unlock()

		if s == nil {
			break
		}
		if inBackground(func() error { return l.read(ctx, s) }) != nil {
			return
		}

		l.encoderLock.Lock()
		if known += l.encoder.AddScan(s); l.unlock() {
			return
		}
		if time.Now().After(saveAt) { // a scan can take days
			saveAt = time.Now().Add(l.saveIfChanged(ctx))
		}
	}

	if known > 0 {
		l.log.Info("earlier content is indexed, so copies of it are found", "group", l.group.ID(), "bytes", known, "took", time.Since(began))
	}
}

// read reads s to its end.
func (l *indexer) read(ctx context.Context, s *codec.Scan) error {
	for more := true; more; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case indexingSlot <- struct{}{}:
		}
		began := time.Now()
		more = s.Read()
		_ = backoff.Sleep(ctx, indexPause*time.Since(began)) // the loop checks ctx
		<-indexingSlot
	}

	return ctx.Err()
}

// volumes returns live views of the volumes that have a committed point.
func (l *indexer) volumes() (list []codec.VolumeChange) {
	states := l.group.Ledger().States
	for _, v := range l.group.Volumes() {
		if _, ok := states[v.ID()]; ok {
			list = append(list, codec.VolumeChange{Volume: v.ID(), Size: v.Size(), Old: liveView{v}})
		}
	}
	return list
}

// liveView is a view of a volume's live content. The encoder verifies index hits against the
// previous point, so an entry for content that differs from that point merely fails to match.
type liveView struct{ volume *intercept.Volume }

// ReadAt implements codec.View.
func (p liveView) ReadAt(b []byte, off int64) error {
	n := max(0, min(int64(len(b)), p.volume.Size()-off))
	clear(b[n:])
	return p.volume.Inspect(b[:n], off)
}

// DataFrom implements codec.Sparse.
func (p liveView) DataFrom(off, end int64) int64 { return p.volume.DataFrom(off, end) }
