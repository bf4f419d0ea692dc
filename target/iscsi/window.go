package iscsi

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/weirstor/weir/target/iscsi/wire"
)

// window holds the command window and the sequence numbers of a session (RFC 7143, section 4.2.2).
// It belongs to a conn and calls no other component.
type window struct {
	share      *atomic.Int64 // the session's share of the server's memory, in bytes
	depth      int32         // maximum number of commands; set during login
	firstBurst int           // maximum unsolicited bytes per command; 0 until the login is done

	expCmdSN  atomic.Uint32 // written only by the reader
	maxCmdSN  atomic.Uint32 // guarded by outbox.mu for writing
	statSN    uint32        // guarded by outbox.mu
	inflight  atomic.Int32  // commands in the window
	immediate atomic.Int32  // immediate commands in progress
}

// open initializes the sequence numbers from the first login request.
func (w *window) open(h *wire.Header) {
	w.expCmdSN.Store(h.Word(wire.OffCmdSN))
	w.maxCmdSN.Store(w.expCmdSN.Load() - 1)
	w.depth, w.statSN = 1, h.Word(wire.OffExpStatSN)
}

// Verdicts of accept.
const (
	take   = iota // execute the PDU
	ignore        // outside the window: discard the PDU silently
)

// accept checks the CmdSN of h (RFC 7143, section 4.2.2.1). On a single connection commands arrive
// in order, so a gap means a lost command, from which error recovery level 0 cannot recover.
func (w *window) accept(h *wire.Header) (int, error) {
	if h.Immediate() {
		return take, nil
	}

	sn, exp := h.Word(wire.OffCmdSN), w.expCmdSN.Load()
	switch {
	case wire.SNLess(sn, exp) || wire.SNLess(w.maxCmdSN.Load(), sn):
		return ignore, nil
	case sn != exp:
		return ignore, fmt.Errorf("%w: CmdSN %d, want %d", errProtocol, sn, exp)
	}

	w.expCmdSN.Store(exp + 1)
	return take, nil
}

// enter counts a command; false if there are too many immediate ones.
func (w *window) enter(immediate bool) bool {
	if !immediate {
		w.inflight.Add(1)
	} else if w.immediate.Add(1) > immediateMax {
		w.immediate.Add(-1)
		return false
	}
	return true
}

func (w *window) leave(immediate bool) {
	if immediate {
		w.immediate.Add(-1)
	} else {
		w.inflight.Add(-1)
	}
}

// size returns how many commands the initiator may have outstanding.
func (w *window) size() int32 {
	if w.firstBurst == 0 {
		return w.depth
	}
	return min(w.depth, windowFor(w.share.Load(), w.firstBurst))
}

// windowFor returns the number of commands whose unsolicited data fits in memory bytes, but at
// least windowMin.
func windowFor(memory int64, firstBurst int) int32 {
	return int32(min(max(windowMin, memory/int64(max(firstBurst, 4096))), math.MaxInt16))
}

// windowMin is the smallest command window of a session.
const windowMin = 8

// numberLocked fills in StatSN, ExpCmdSN and MaxCmdSN (RFC 7143, section 4.2.2). MaxCmdSN never
// decreases.
func (w *window) numberLocked(h *wire.Header, status bool) {
	h.SetWord(wire.OffStatSN, w.statSN)
	if status {
		w.statSN++
	}

	exp := w.expCmdSN.Load()
	last := exp + uint32(max(0, w.size()-w.inflight.Load())) - 1
	if wire.SNLess(last, w.maxCmdSN.Load()) {
		last = w.maxCmdSN.Load()
	}

	w.maxCmdSN.Store(last)
	h.SetWord(wire.OffExpCmdSN, exp)
	h.SetWord(wire.OffMaxCmdSN, last)
}
