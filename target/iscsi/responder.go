package iscsi

import (
	"fmt"

	"github.com/weirstor/weir/target/iscsi/scsi"
	"github.com/weirstor/weir/target/iscsi/wire"
)

// responder builds the PDUs that a conn sends, assigns their sequence numbers and queues them in
// the outbox, whose lock keeps them in order. Any goroutine of the connection may use it.
type responder struct {
	out    *outbox
	window *window
	neg    *negotiated
}

// Reasons of a Reject (RFC 7143, section 11.17.1).
const (
	rejectDataDigest   = 0x02
	rejectProtocol     = 0x04
	rejectNotSupported = 0x05
	rejectTooMany      = 0x06
	rejectInProgress   = 0x07
	rejectField        = 0x09
)

// reject queues a Reject PDU, which tells the initiator that h was not executed.
func (p responder) reject(h *wire.Header, reason byte) {
	var r wire.Header
	r.SetOpcode(wire.Reject)
	r.SetFlags(wire.Final)
	r[2] = reason
	r.SetITT(wire.NoTag)
	p.reply(&r, h[:])
}

// violation sends a Reject for h and returns a protocol error, with which the caller ends the
// connection.
func (p responder) violation(h *wire.Header, what string) error {
	p.reject(h, rejectProtocol)
	p.out.drain()
	return fmt.Errorf("%w: %s", errProtocol, what)
}

// reply queues a PDU that carries a status and therefore consumes a StatSN.
func (p responder) reply(h *wire.Header, data []byte) {
	p.out.waitForSpace()
	p.out.mu.Lock()
	p.window.numberLocked(h, true)
	p.out.addLocked(h, data, nil)
	p.out.mu.Unlock()
}

// answer queues the data-in and the status of t. The caller holds conn.mu, so that no other
// goroutine can find the task gone before its response is queued.
func (p responder) answer(t *task) {
	p.out.mu.Lock()
	defer p.out.mu.Unlock()
	if t.op.Status == scsi.Good && len(t.op.In) > 0 && t.dataInLimit() > 0 {
		p.sendDataInLocked(t)
		return
	}
	p.sendStatusLocked(t)
}

// residual returns the overflow or underflow flag and the residual count: the difference between
// the transfer length that the initiator expects and that of the command (RFC 7143, section
// 11.4.5).
func (t *task) residual() (flag byte, count int) {
	moves, expects := max(t.op.InLen, len(t.op.In)), t.dataInLimit()
	if t.isWrite || t.op.OutLen > 0 {
		moves, expects = t.op.OutLen, t.expects()
	} else if t.op.Failed() {
		moves = 0
	}

	switch {
	case moves > expects:
		return wire.ResidualOver, moves - expects
	case moves < expects:
		return wire.ResidualUnd, expects - moves
	}

	return 0, 0
}

// sendDataInLocked queues the data-in of t, split into PDUs and sequences of the negotiated
// lengths. The last PDU carries the status (RFC 7143, section 11.7.3).
func (p responder) sendDataInLocked(t *task) {
	data := t.op.In[:min(len(t.op.In), t.dataInLimit())]
	maxPDU, sequence := p.neg.maxSend, 0
	for off := 0; off < len(data); {
		n := min(len(data)-off, maxPDU, p.neg.maxBurst-sequence)
		var h wire.Header
		h.SetOpcode(wire.DataIn)
		h.SetITT(t.itt)
		h.SetWord(wire.OffTTT, wire.NoTag)
		h.SetWord(wire.OffDataSN, t.dataIn)
		h.SetWord(wire.OffBufferOff, uint32(off))
		t.dataIn++
		sequence += n
		last := off+n == len(data)

		if sequence == p.neg.maxBurst {
			h.SetFlags(wire.Final)
			sequence = 0
		}

		p.window.numberLocked(&h, last)

		var buf *buffer
		if last {
			flag, count := t.residual()
			h.SetFlags(wire.Final | wire.DataStatus | flag)
			h.SetWord(wire.OffLength, uint32(count))
			buf, t.buf = t.buf, nil
		} else {
			h.SetWord(wire.OffStatSN, 0)
		}

		p.out.addLocked(&h, data[off:off+n], buf)
		off += n
	}
}

// sendStatusLocked queues a SCSI response, with sense data if there is any (RFC 7143, section
// 11.4).
func (p responder) sendStatusLocked(t *task) {
	var h wire.Header
	flag, count := t.residual()
	h.SetOpcode(wire.SCSIResponse)
	h.SetFlags(wire.Final | flag)
	h[3] = byte(t.op.Status)
	h.SetITT(t.itt)
	h.SetWord(wire.OffLength, uint32(count))
	h.SetWord(wire.OffDataSN, t.dataIn+t.r2tSN) // ExpDataSN
	p.window.numberLocked(&h, true)

	data := t.sense[:0]
	if t.op.Status == scsi.CheckCondition {
		data = t.op.Sense.Append(t.sense[:2], t.op.Descriptor())
		t.sense[1] = byte(len(data) - 2) // SenseLength
	}

	p.out.addLocked(&h, data, nil)
}

// Asynchronous events (RFC 7143, section 11.9.1).
const asyncLogout = 1

// requestLogout asks the initiator to log out within the given number of seconds.
func (p responder) requestLogout(seconds int) {
	var h wire.Header
	h.SetOpcode(wire.AsyncMessage)
	h.SetFlags(wire.Final)
	h.SetITT(wire.NoTag)
	h[36] = asyncLogout
	h[42], h[43] = byte(seconds>>8), byte(seconds) // Parameter3
	p.out.mu.Lock()
	p.window.numberLocked(&h, true)
	p.out.addLocked(&h, nil, nil)
	p.out.mu.Unlock()
	p.out.flush()
}
