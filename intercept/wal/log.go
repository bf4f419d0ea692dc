package wal

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/fair"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
)

// Errors of the log.
var (
	// ErrFull means that no segment became free within Options.SpaceWait.
	ErrFull = errors.New("write log is full")
	// ErrClosed means that Close has been called.
	ErrClosed = errors.New("write log is closed")
	// ErrHungUp means that the writer's connection was closed while its batch was queued. See
	// Turn.HungUp.
	ErrHungUp = errors.New("the connection was closed while the write waited")
)

// maxInFlight bounds the batches between Reserve and Complete.
const maxInFlight = 1024

// Log is an open write log. It orders the records and owns the other components. All methods are
// safe for concurrent use.
type Log struct {
	opt    Options
	latch  latch
	share  *fair.Share
	queue  queue
	syncer syncer
	supply segmentPool

	headers headerWriter

	live   atomic.Pointer[[]*segment] // sorted by number; copy-on-write, replaced under mu
	kick   chan struct{}              // wakes maintain
	done   chan struct{}              // closed by Close
	worker sync.WaitGroup

	mu struct {
		sync.Mutex
		nextSeq    ident.Seq
		cur        *segment
		off        int64 // offset in cur at which the next record can begin
		context    any   // given to every batch reserved from now on
		since      Usage // reserved since the context was set
		flight     [maxInFlight]inFlightBatch
		head, next uint64 // tickets in flight: [head, next); a ticket's index is ticket mod maxInFlight
		start      Pos    // position of the oldest record that is still needed
		startSeq   ident.Seq
		earlier    int64 // bytes from start to the beginning of cur; negative if start is in cur
		logged     int64 // bytes since the log was opened
		headers    pendingHeaders
	}
}

// Usage counts reserved records.
type Usage struct {
	Records int64
	Bytes   int64     // log space that the records occupy
	Began   time.Time // when the first record was reserved
}

// inFlightBatch tracks a batch between Reserve and the moment when the watermark passes it.
type inFlightBatch struct {
	last  ident.Seq
	bytes int64
	wake  chan struct{}
	done  bool
}

func newLog(opt Options) *Log {
	l := &Log{opt: opt, kick: make(chan struct{}, 1), done: make(chan struct{})}
	l.latch.onFail, l.headers.opt = l.failed, &l.opt
	l.share = opt.Space.Join(filesMin*opt.ShortBytes, opt.BytesMax, func() { signal(l.kick) })
	l.syncer = syncer{latch: &l.latch, disk: opt.Disk}
	l.syncer.over.L = &l.syncer.mu

	l.supply = segmentPool{
		opt:   &l.opt,
		latch: &l.latch,
		share: l.share,
		warm:  warmBytes(),
		maker: fileMaker{opt: &l.opt, synced: l.Synced, hurried: l.supply.urgent},
	}

	l.queue = queue{opt: &l.opt, latch: &l.latch, room: l, kick: l.kick, mu: &l.mu.Mutex, changed: make(chan struct{})}
	l.live.Store(&[]*segment{})
	return l
}

// continueAt sets the next sequence number and marks all earlier records as durable.
func (l *Log) continueAt(next ident.Seq) {
	l.mu.nextSeq = next
	l.syncer.watermark.Store(uint64(next - 1))
	l.syncer.synced.Store(uint64(next - 1))
}

// Err returns the latched failure, or nil if the log is healthy.
func (l *Log) Err() error { return l.latch.err() }

// failed logs the latched failure and wakes all waiters.
func (l *Log) failed(err error) {
	if !errors.Is(err, ErrClosed) && !errors.Is(err, target.ErrFenced) { // whoever fences the log reports the reason
		l.opt.Logger.Error("write log failed; no more writes are acknowledged", "dir", l.opt.Dir, "err", err)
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

// Since returns the usage since the context was last set, and the next sequence number.
func (l *Log) Since() (Usage, ident.Seq) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.since, l.mu.nextSeq
}

// Tail returns the earliest position at which the next record can begin.
func (l *Log) Tail() Pos {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.cur.pos(l.mu.off)
}

// Segment returns the number of the segment that p lies in.
func (l *Log) Segment(p Pos) uint64 { return uint64(p) / uint64(l.opt.SegmentBytes) }

// Close syncs the log, waits for its goroutine to exit and closes its files. It must not run
// concurrently with any other method. It returns the latched failure, if any.
func (l *Log) Close() error {
	err := l.Err()
	if err == nil {
		err = l.Sync(l.Watermark())
	}

	if err == nil {
		l.mu.Lock()
		l.mu.headers.add(l.mu.cur, l.mu.off, &Record{Kind: kindClosed, Seq: l.Synced()})
		l.mu.Unlock()
	}

	l.CopyHeaders()
	close(l.done)
	l.worker.Wait()
	_ = l.latch.fail(ErrClosed)
	l.closeFiles()
	return err
}

// Abandon closes the files of a log on which Begin was never called.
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
