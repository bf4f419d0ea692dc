package scsi

import (
	"encoding/binary"
	"sync"
)

// This file holds the atomic commands. COMPARE AND WRITE and ORWRITE hold an exclusive range lock
// while they read and write, which makes them atomic with respect to every other command that
// modifies the unit through this package.

// parseWriteAtomic parses WRITE ATOMIC (SBC-4, section 5.48). Atomic boundaries are not supported.
// The command runs as an ordinary write, because the device guarantees atomicity up to AtomicMax.
func parseWriteAtomic(op *Op) bool {
	u := op.nexus.unit
	blocks := uint64(op.u16(12))
	op.fua = op.cdb[1]&bitFUA != 0

	switch {
	case !op.unprotected():
		return false
	case op.u16(10) != 0:
		return op.badField(10)
	case !op.transfer(op.u64(2), blocks, 12):
		return false
	case op.n > int64(u.id.AtomicMax):
		return op.badField(12)
	}

	op.asWrite()
	op.OutLess = false
	return true
}

// parseCompareAndWrite parses COMPARE AND WRITE (SBC-3, section 5.3). The data-out holds the data
// to compare, followed by the data to write.
func parseCompareAndWrite(op *Op) bool {
	op.fua = op.cdb[1]&bitFUA != 0
	if !op.unprotected() || !op.place(op.u64(2), uint64(op.cdb[13])) {
		return false
	}
	op.Class, op.OutLen, op.OutExact = Other, int(2*op.n), true
	return true
}

func runCompareAndWrite(op *Op, out []byte) {
	if len(out) == 0 {
		return
	}
	u := op.nexus.unit
	u.ranges.lock(&op.span, op.off, op.n, true)
	defer u.ranges.unlock(&op.span)
	if op.compare(out[:op.n]) && !op.aborted.Load() {
		op.store(out[op.n:], op.off)
	}
}

func parseOrWrite16(op *Op) bool {
	if !op.parseSixteen() {
		return false
	}
	op.Class, op.OutLen, op.OutExact = Other, int(op.n), true
	return true
}

// orBuffers hold the old content for ORWRITE.
var orBuffers = sync.Pool{New: func() any { return new([MaxTransfer]byte) }}

// runOrWrite implements ORWRITE (SBC-3, section 5.12). The 16-byte form always combines the old and
// new data with OR.
func runOrWrite(op *Op, out []byte) {
	if len(out) == 0 {
		return
	}

	u := op.nexus.unit
	buf := orBuffers.Get().(*[MaxTransfer]byte)
	defer orBuffers.Put(buf)

	u.ranges.lock(&op.span, op.off, op.n, true)
	defer u.ranges.unlock(&op.span)

	result := buf[:op.n]
	if !op.load(result, op.off) {
		return
	}

	for i := 0; i < len(result); i += 8 { // a block is a multiple of 8 bytes
		w := binary.NativeEndian.Uint64(result[i:]) | binary.NativeEndian.Uint64(out[i:])
		binary.NativeEndian.PutUint64(result[i:], w)
	}

	if !op.aborted.Load() {
		op.store(result, op.off)
	}
}
