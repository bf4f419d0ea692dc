package iscsi

import (
	"fmt"
	"math"
	"sync/atomic"

	"github.com/weirstor/weir/target/iscsi/wire"
)

// window is the command window of a session, and its sequence numbers (RFC 7143, section 4.2.2). It belongs to a conn and calls nothing.
type window struct {
	share      *atomic.Int64 // the session's part of the server's memory, bytes
	depth      int32         // most commands; set by the login
	firstBurst int           // most unsolicited data of a command, bytes; 0 until the login is done

	expCmdSN  atomic.Uint32 // written by the holder of the role
	maxCmdSN  atomic.Uint32 // guarded by outbox.mu for writing
	statSN    uint32        // guarded by outbox.mu
	inflight  atomic.Int32  // commands in the window
	immediate atomic.Int32  // immediate commands being carried out
}

// open takes the numbers of the first login request.
func (w *window) open(h *wire.Header) {
	w.expCmdSN.Store(h.Word(wire.OffCmdSN))
	w.maxCmdSN.Store(w.expCmdSN.Load() - 1)
	w.depth, w.statSN = 1, h.Word(wire.OffExpStatSN)
}

// Verdicts of accept.
const (
	take   = iota // carry out
	ignore        // outside the window: as if it had not come
)

// accept checks CmdSN (RFC 7143, section 4.2.2.1). With one connection commands come in order, so a gap is a loss
// that error recovery level 0 does not mend.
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

// size returns how many commands the initiator may have with us.
func (w *window) size() int32 {
	if w.firstBurst == 0 {
		return w.depth
	}
	return min(w.depth, windowFor(w.share.Load(), w.firstBurst))
}

// windowFor returns how many commands have room for their unsolicited data in so many bytes.
func windowFor(memory int64, firstBurst int) int32 {
	return int32(min(max(windowLeast, memory/int64(max(firstBurst, 4096))), math.MaxInt16))
}

// windowLeast is the smallest command window of a session.
const windowLeast = 8

// numberLocked fills in StatSN, ExpCmdSN and MaxCmdSN (RFC 7143, section 4.2.2). MaxCmdSN never goes back.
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
