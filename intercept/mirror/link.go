package mirror

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	logLane  = 0 // writes to the log, and operations on names
	bulkLane = 1 // writes to all other files

	pollInterval = 250 * time.Millisecond
	// slowFactor multiplies Options.Timeout for requests that may take long on a healthy disk, such
	// as the removal of a large file.
	slowFactor = 24
	listingMax = 256 << 20 // bytes in the reply to a list request
)

// phase is the stage that a link has reached. It only increases.
type phase = int32

const (
	phaseAttached   phase = iota
	phaseNames            // Resync is making the names equal
	phaseForwarding       // operations are sent to the secondary
	phaseWaiting          // syncs wait for the secondary
	phasePaired           // Resync has succeeded
)

// Link is the primary's connection to a secondary. It is safe for concurrent use.
type Link struct {
	fs    *FS
	id    uint64 // random; also the key of hash
	hash  blockHash
	lanes [Conns]*lane
	phase atomic.Int32

	done     chan struct{} // closed when the link has broken
	released chan struct{} // closed when syncs no longer need this link
	watchdog watchdog

	lastHandle  atomic.Uint64
	sentBytes   atomic.Int64
	syncLatency atomic.Int64 // nanoseconds
	freeDeficit atomic.Int64 // how much less free space the secondary has, in bytes
	resync      progress
	verify      progress
	verifying   sync.Mutex

	mu      sync.Mutex
	err     error
	lastTag uint64
	pending map[uint64]*request
}

// request is a message that awaits its reply.
type request struct {
	op       op
	sent     time.Time
	answered chan struct{}
	reply    message
}

// Stats are the figures of a link.
type Stats struct {
	Resync, Verify Progress
	SentBytes      int64         // sent to the secondary, including headers
	SyncLatency    time.Duration // the moving average of the time that the secondary takes to answer a sync
}

// newLink greets the secondary on each connection, and starts the link's goroutines.
func newLink(f *FS, conns [Conns]net.Conn) (*Link, error) {
	l := &Link{
		fs:       f,
		id:       rand.Uint64(),
		done:     make(chan struct{}),
		released: make(chan struct{}),
		pending:  map[uint64]*request{},
	}

	var decoders [Conns]*decoder
	var greetings errgroup.Group
	for i, conn := range conns {
		l.lanes[i], decoders[i] = newLane(l, conn), newDecoder(conn)
		greetings.Go(func() error { return l.greet(conn, decoders[i]) })
	}

	if err := greetings.Wait(); err != nil {
		return nil, fmt.Errorf("greet the secondary: %w", err)
	}

	var err error
	if l.hash, err = newBlockHash(l.id); err != nil {
		return nil, err
	}

	for i, q := range l.lanes {
		go q.run()
		go func() { l.fail(l.receive(decoders[i])) }()
	}

	go l.poll()
	return l, nil
}

func (l *Link) greet(conn net.Conn, d *decoder) error {
	if err := conn.SetDeadline(time.Now().Add(l.fs.opt.Timeout)); err != nil {
		return err
	}
	if _, err := conn.Write(hello(l.id, version)); err != nil {
		return err
	}

	id, chosen, err := d.hello()
	if err != nil {
		return err
	}
	if id != l.id || chosen > version {
		return fmt.Errorf("%w: the answer is for link %x and version %d, not link %x and version %d", ErrProtocol, id, chosen, l.id, version)
	}

	return conn.SetDeadline(time.Time{})
}

// Done returns a channel that is closed when the link has broken.
func (l *Link) Done() <-chan struct{} { return l.done }

// Err returns the reason why the link has broken, or nil.
func (l *Link) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// Close breaks the link. If the FS is paired, its syncs block until ContinueAlone.
func (l *Link) Close() { l.fail(ErrClosed) }

// Stats returns the link's current figures. It does not block.
func (l *Link) Stats() Stats {
	return Stats{
		Resync:      l.resync.load(),
		Verify:      l.verify.load(),
		SentBytes:   l.sentBytes.Load(),
		SyncLatency: time.Duration(l.syncLatency.Load()),
	}
}

func (l *Link) broken() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// fail breaks the link, and returns the first reason that it was given.
func (l *Link) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err == nil {
		l.err = err
		for _, q := range l.lanes {
			abort(q.conn)
		}
		close(l.done)
	}
	return l.err
}

// breakOn breaks the link when ctx ends, until the returned function is called.
func (l *Link) breakOn(ctx context.Context) (stop func() bool) {
	return context.AfterFunc(ctx, func() { l.fail(context.Cause(ctx)) })
}

// request queues m on q. The caller must flush q before it waits.
func (l *Link) request(q *lane, m message) *request {
	r := &request{op: m.op, sent: time.Now(), answered: make(chan struct{})}
	l.mu.Lock()
	l.lastTag++
	m.tag = l.lastTag
	if l.err == nil {
		l.pending[m.tag] = r
	}
	l.mu.Unlock()
	q.put(m)
	return r
}

// wait waits for the reply to r. It breaks the link after the timeout. An error is the reason why
// the link has broken.
func (l *Link) wait(r *request, timeout time.Duration) error {
	select {
	case <-r.answered:
		return nil
	default:
	}

	timer := time.NewTimer(timeout)
	defer timer.Stop()

	select {
	case <-r.answered:
		return nil
	case <-l.done:
		return l.Err()
	case <-timer.C:
		return l.fail(fmt.Errorf("%w: no reply to %v after %v", ErrStalled, r.op, timeout))
	}
}

// call sends a request that concerns no open file, and waits for the reply.
func (l *Link) call(m message, timeout time.Duration) (message, error) {
	q := l.lanes[logLane]
	r := l.request(q, m)
	q.flush()
	if err := l.wait(r, timeout); err != nil {
		return message{}, err
	}
	return r.reply, nil
}

func (l *Link) timeout() time.Duration { return l.fs.opt.Timeout }

func (l *Link) slowTimeout() time.Duration { return slowFactor * l.fs.opt.Timeout }

// receive passes replies to their requests until an error occurs.
func (l *Link) receive(d *decoder) error {
	for {
		m, err := d.next()
		if err != nil {
			return err
		}
		if m.op == opFail {
			return fmt.Errorf("the secondary reports: %q", m.payload)
		}

		l.mu.Lock()
		r := l.pending[m.tag]
		if m.op == opReply {
			delete(l.pending, m.tag)
		}

		if r == nil || m.op != opReply && (m.op != opPart || r.op != opList || len(r.reply.payload) > listingMax) {
			l.mu.Unlock()
			return fmt.Errorf("%w: unexpected %v with tag %d", ErrProtocol, m.op, m.tag)
		}

		m.payload = append(r.reply.payload, m.payload...)
		r.reply = m
		l.mu.Unlock()

		if m.op == opPart {
			continue
		}

		if r.op == opSync {
			average := l.syncLatency.Load()
			l.syncLatency.Store(average + (int64(time.Since(r.sent))-average)/8)
		}

		close(r.answered)
	}
}

// poll sends writes that no sync has followed, and keeps track of the secondary's free space. It
// thereby also notices a secondary that has stopped while the primary is idle.
func (l *Link) poll() {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.done:
			return
		case <-ticker.C:
			l.lanes[bulkLane].flushLater()
			_ = l.updateFree() // an error has broken the link
		}
	}
}

// updateFree records the difference between the free space of the two disks. Mirrored operations
// change both amounts alike, so the difference stays accurate between two calls.
func (l *Link) updateFree() error {
	reply, err := l.call(message{op: opFree}, l.timeout())
	if err != nil {
		return err
	}
	if local, ok := l.fs.local.Free(l.fs.scope.root); ok && reply.handle != 0 {
		l.freeDeficit.Store(max(0, local-reply.n))
	}
	return nil
}
