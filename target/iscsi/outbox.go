package iscsi

import (
	"net"
	"sync"

	"github.com/weirstor/weir/target/iscsi/wire"
)

const (
	copyMax     = 2 << 10 // data segments up to this size are copied next to their header
	outboxBytes = 4 << 20 // unsent bytes at which new responses have to wait
	flushBytes  = 256 << 10
	slabKeep    = 256 << 10 // larger slabs are not kept for reuse
)

// sendBatch is a sequence of encoded PDUs that are written to the socket together.
//
// Invariant: slab holds the headers, small data segments, padding and digests in order. Each large
// data segment marks[i].data belongs immediately before slab[marks[i].at].
type sendBatch struct {
	slab  []byte
	marks []mark
	bufs  []*buffer
	bytes int
}

type mark struct {
	at   int
	data []byte
}

// outbox queues PDUs and writes them to the socket. Any goroutine may add PDUs. The goroutine that
// finds no write in progress writes all of them.
type outbox struct {
	nc          net.Conn
	beforeReply func() // may be nil

	mu                       sync.Mutex
	drained                  *sync.Cond
	open                     sendBatch // being filled
	closed                   sendBatch // being written, while writing is set
	writing                  bool
	err                      error
	headerDigest, dataDigest bool

	vecs net.Buffers // buffers of the sendBatch being written
	rest net.Buffers // a copy of vecs that WriteTo consumes
}

func (o *outbox) init(nc net.Conn) {
	o.nc = nc
	o.drained = sync.NewCond(&o.mu)
}

// addLocked appends a PDU. data must not change until it has been written. addLocked always takes
// ownership of buf, which may be nil, and releases it when data is no longer needed.
func (o *outbox) addLocked(h *wire.Header, data []byte, buf *buffer) {
	if o.err != nil {
		buf.release()
		return
	}

	p := &o.open
	h.SetDataLen(len(data))
	before := len(p.slab)
	p.slab = wire.AppendHeader(p.slab, h, o.headerDigest)

	if len(data) <= copyMax {
		p.slab = append(p.slab, data...)
	} else {
		p.marks = append(p.marks, mark{len(p.slab), data})
		p.bytes += len(data)
	}

	if buf != nil && len(p.marks) > 0 { // earlier PDUs may refer to the same buffer
		p.bufs = append(p.bufs, buf)
	} else {
		buf.release()
	}

	p.slab = wire.AppendTail(p.slab, data, o.dataDigest)
	p.bytes += len(p.slab) - before
}

// waitForSpace blocks until the outbox is below its size limit. It writes the queued PDUs itself if
// no other goroutine is doing so.
func (o *outbox) waitForSpace() {
	o.mu.Lock()
	for o.open.bytes >= outboxBytes && o.err == nil {
		if o.writing {
			o.drained.Wait()
		} else {
			o.writeLocked()
		}
	}
	o.mu.Unlock()
}

// flush writes the queued PDUs, unless another goroutine is already writing.
func (o *outbox) flush() {
	o.mu.Lock()
	if !o.writing {
		o.writeLocked()
	}
	o.mu.Unlock()
}

// drain blocks until all queued PDUs are written or the outbox has failed.
func (o *outbox) drain() {
	o.mu.Lock()
	for o.err == nil && (o.writing || o.open.bytes > 0) {
		if o.writing {
			o.drained.Wait()
		} else {
			o.writeLocked()
		}
	}
	o.mu.Unlock()
}

// full reports whether enough data is queued to be worth a write. It also returns the error that
// has failed the outbox, if any.
func (o *outbox) full() (bool, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.open.bytes >= flushBytes, o.err
}

// writeLocked writes until the outbox is empty. It releases the lock during each write.
func (o *outbox) writeLocked() {
	o.writing = true

	for o.open.bytes > 0 && o.err == nil {
		o.open, o.closed = o.closed, o.open
		o.mu.Unlock()
		err := o.send(&o.closed)
		o.mu.Lock()
		o.closed.reset()
		if err != nil {
			o.err = err
			o.open.reset()
			_ = o.nc.Close() // this also stops the reader
		}
		o.drained.Broadcast()
	}

	o.writing = false
	o.drained.Broadcast()
}

// fail discards the queued PDUs and all later ones.
func (o *outbox) fail(err error) {
	o.mu.Lock()
	if o.err == nil {
		o.err = err
		o.open.reset()
		o.drained.Broadcast()
	}
	o.mu.Unlock()
}

func (o *outbox) send(p *sendBatch) error {
	if o.beforeReply != nil {
		o.beforeReply()
	}

	if len(p.marks) == 0 {
		_, err := o.nc.Write(p.slab)
		return err
	}

	o.vecs = o.vecs[:0]
	from := 0
	for _, m := range p.marks {
		o.vecs = append(o.vecs, p.slab[from:m.at], m.data)
		from = m.at
	}

	if from < len(p.slab) {
		o.vecs = append(o.vecs, p.slab[from:])
	}

	o.rest = o.vecs
	_, err := o.rest.WriteTo(o.nc)
	clear(o.vecs)
	return err
}

func (p *sendBatch) reset() {
	for _, b := range p.bufs {
		b.release()
	}
	clear(p.bufs)
	clear(p.marks)
	p.slab, p.marks, p.bufs, p.bytes = p.slab[:0], p.marks[:0], p.bufs[:0], 0
	if cap(p.slab) > slabKeep {
		p.slab = nil
	}
}
