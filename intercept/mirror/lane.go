package mirror

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"time"
)

const (
	queueBytes = 4 << 20  // a write waits while a lane has queued this much
	batchBytes = 64 << 10 // smaller amounts stay in the queue until a request follows, so that a write travels with its sync
	pieceBytes = 256 << 10
)

// lane is the primary's send queue for one connection. After the link has broken, it discards
// everything.
type lane struct {
	link *Link
	conn net.Conn
	wake chan struct{} // asks run to send the queue

	mu      sync.Mutex
	drained sync.Cond // signaled when the queue has been emptied or the link has broken
	queue   []byte
	spare   []byte
	sending bool
}

func newLane(l *Link, conn net.Conn) *lane {
	q := &lane{link: l, conn: conn, wake: make(chan struct{}, 1)}
	q.drained.L = &q.mu
	return q
}

// put queues m without waiting for space.
func (q *lane) put(m message) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.link.broken() {
		q.queue = m.appendTo(q.queue)
		q.wakeIfFull()
	}
}

// putWrite queues a write of n bytes from bufs. It splits the write at multiples of pieceBytes, so
// that a broken link never tears a page, and leaves out the zeroes at the end of each piece.
func (q *lane) putWrite(handle uint64, bufs [][]byte, off, n int64) {
	q.mu.Lock()
	defer q.mu.Unlock()

	var rest []byte
	for n > 0 {
		for len(q.queue) >= queueBytes && !q.link.broken() {
			q.drained.Wait()
		}

		if q.link.broken() {
			return
		}

		m := message{op: opWrite, handle: handle, off: off, n: min(n, pieceBytes-off%pieceBytes)}
		header := len(q.queue)
		start := header + headerBytes
		q.queue = append(q.queue, zeroes[:headerBytes]...)

		for missing := int(m.n); missing > 0; {
			if len(rest) == 0 {
				rest, bufs = bufs[0], bufs[1:]
			}
			k := min(missing, len(rest))
			q.queue, rest, missing = append(q.queue, rest[:k]...), rest[k:], missing-k
		}

		length := len(trimZeroes(q.queue[start:]))
		q.queue = q.queue[:start+length]
		m.putHeader(q.queue[header:], length)
		off, n = off+m.n, n-m.n
		q.wakeIfFull()
	}
}

func (q *lane) wakeIfFull() {
	if len(q.queue) >= batchBytes {
		q.flushLater()
	}
}

// flushLater has the queue sent in the background.
func (q *lane) flushLater() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// flush starts sending the queue. The caller sends a short queue itself, which saves a switch of
// goroutines for each small write.
func (q *lane) flush() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queue) < batchBytes {
		q.sendLocked()
	}
	if len(q.queue) > 0 {
		q.flushLater()
	}
}

// run sends the queue on request, until the link breaks.
func (q *lane) run() {
	for !q.link.broken() {
		select {
		case <-q.wake:
		case <-q.link.done:
		}
		q.mu.Lock()
		for q.sendLocked() {
		}
		q.mu.Unlock()
	}

	q.mu.Lock()
	defer q.mu.Unlock()

	q.queue, q.spare = nil, nil
	q.drained.Broadcast()
}

// sendLocked writes the queue to the connection, with the lock released meanwhile. It returns false
// if there is nothing to send, or if another goroutine is sending. That goroutine looks at the
// queue again afterwards.
func (q *lane) sendLocked() bool {
	if q.sending || len(q.queue) == 0 || q.link.broken() {
		return false
	}
	batch := q.queue
	q.queue, q.spare, q.sending = q.spare[:0], nil, true
	q.drained.Broadcast()
	q.mu.Unlock()
	q.write(batch)
	q.mu.Lock()
	q.spare, q.sending = batch, false
	return true
}

func (q *lane) write(p []byte) {
	timeout := q.link.fs.opt.Timeout
	for len(p) > 0 {
		_ = q.conn.SetWriteDeadline(time.Now().Add(timeout)) // fails only on a closed connection, and then so does Write
		n, err := q.conn.Write(p[:min(len(p), payloadMax)])
		q.link.sentBytes.Add(int64(n))

		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			q.link.fail(fmt.Errorf("%w: it has accepted no data for %v", ErrStalled, timeout))
			return
		case err != nil:
			q.link.fail(fmt.Errorf("write to the mirror link: %w", err))
			return
		}

		p = p[n:]
	}
}
