package wal

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
)

// Errors of the log.
var (
	// ErrFull: no segment came free within Options.SpaceWait.
	ErrFull = errors.New("write log is full")
	// ErrClosed: Close has been called.
	ErrClosed = errors.New("write log is closed")
	// ErrHungUp: the batch stood in the queue, and Turn.HungUp said that its writer's connection is closed.
	ErrHungUp = errors.New("the connection was closed while the write waited")
)

// maxInFlight bounds the batches between Reserve and Complete.
const maxInFlight = 1024

// Log is an open write log. It guards the order of records, and owns the other parts. All methods are safe
// for concurrent use.
type Log struct {
	opt    Options
	latch  latch
	share  *fair.Share
	queue  queue
	syncer syncer
	supply supply

	live   atomic.Pointer[[]*segment] // in the order of their numbers; replaced under mu, never changed
	kick   chan struct{}              // upkeep has something to do
	done   chan struct{}              // closed by Close
	worker sync.WaitGroup

	mu struct {
		sync.Mutex
		nextSeq    ident.Seq
		cur        *segment
		off        int64 // in cur, where the next record may begin
		context    any   // given to every batch reserved from now on
		since      Usage // reserved since the context was set
		flight     [maxInFlight]flyingBatch
		head, next uint64 // tickets in flight: [head, next); a ticket's index is ticket mod maxInFlight
		start      Pos    // of what matters
		startSeq   ident.Seq
		earlier    int64 // bytes from start to the beginning of cur; below 0 when start is in cur
		logged     int64 // bytes since the log was opened
	}
}

// Usage counts what was reserved.
type Usage struct {
	Records int64
	Bytes   int64     // room in the log
	Began   time.Time // when the first of them was
}

// flyingBatch is a batch in flight.
type flyingBatch struct {
	last  ident.Seq
	bytes int64
	wake  chan struct{}
	done  bool
}

func newLog(opt Options) *Log {
	l := &Log{opt: opt, kick: make(chan struct{}, 1), done: make(chan struct{})}
	l.latch.onFail = l.failed
	l.share = opt.Space.Join(filesLeast*opt.ShortBytes, opt.BytesMax, func() { signal(l.kick) })
	l.syncer = syncer{latch: &l.latch, disk: opt.Disk}
	l.syncer.over.L = &l.syncer.mu
	l.supply = supply{opt: &l.opt, latch: &l.latch, share: l.share, warm: warmBytes(),
		maker: maker{opt: &l.opt, synced: l.Synced, hurried: l.supply.hurried}}
	l.queue = queue{opt: &l.opt, latch: &l.latch, room: l, kick: l.kick, mu: &l.mu.Mutex, changed: make(chan struct{})}
	l.live.Store(&[]*segment{})
	return l
}

// continueAt says that all records before next are durable.
func (l *Log) continueAt(next ident.Seq) {
	l.mu.nextSeq = next
	l.syncer.watermark.Store(uint64(next - 1))
	l.syncer.synced.Store(uint64(next - 1))
}

// Err returns the latched failure, nil while the log works.
func (l *Log) Err() error { return l.latch.err() }

// failed tells all who wait of the failure that was latched.
func (l *Log) failed(err error) {
	if !errors.Is(err, ErrClosed) {
		l.opt.Logger.Error("write log failed; nothing is acknowledged any more", "dir", l.opt.Dir, "reason", err)
	}
	l.mu.Lock()
	for t := l.mu.head; t < l.mu.next; t++ {
		signal(l.mu.flight[t%maxInFlight].wake)
	}
	for _, t := range l.queue.turns {
		signal(t.wake)
	}
	l.queue.changedLocked()
	l.mu.Unlock()
	l.syncer.wake()
	l.share.Want(false)
	if l.opt.OnFail != nil {
		l.opt.OnFail()
	}
}

// Fail latches err, as a failed write would.
func (l *Log) Fail(err error) { _ = l.latch.fail(err) }

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Since returns what has been reserved since the context was last set, and the next sequence.
func (l *Log) Since() (Usage, ident.Seq) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.since, l.mu.nextSeq
}

// Tail is where the next record will begin at the earliest.
func (l *Log) Tail() Pos {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.cur.pos(l.mu.off)
}

// Segment returns the number of the segment that p lies in.
func (l *Log) Segment(p Pos) uint64 { return uint64(p) / uint64(l.opt.SegmentBytes) }

// Close ends the log after a last sync, joins its goroutine and closes its files. Nobody may be inside another method.
// It returns the latched failure, if there was one.
func (l *Log) Close() error {
	err := l.Err()
	if err == nil {
		err = l.Sync(l.Watermark())
	}
	close(l.done)
	l.worker.Wait()
	_ = l.latch.fail(ErrClosed)
	l.closeFiles()
	return err
}

// Abandon closes the files of a log that was never begun.
func (l *Log) Abandon() error {
	err := l.latch.fail(ErrClosed)
	l.closeFiles()
	if errors.Is(err, ErrClosed) {
		return nil
	}
	return err
}

func (l *Log) closeFiles() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range *l.live.Load() {
		s.file.Close()
	}
	l.supply.close()
}
