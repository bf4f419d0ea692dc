package scsi

import (
	"encoding/binary"
	"math"

	"github.com/weirstor/weir/target"
)

// unmapDescriptors is the maximum number of block descriptors in one UNMAP.
const unmapDescriptors = 256

func parseUnmap(op *Op) bool {
	if op.cdb[1]&0x01 != 0 { // ANCHOR
		return op.badField(1)
	}
	op.Class, op.OutLen, op.OutExact = Other, int(op.u16(7)), true
	return true
}

// runUnmap implements UNMAP (SBC-3, section 5.28). It validates all descriptors before it executes
// the first.
func runUnmap(op *Op, out []byte) {
	if len(out) == 0 {
		return
	}

	if len(out) < 8 {
		op.fail(ParameterListLength)
		return
	}

	size := int(binary.BigEndian.Uint16(out[2:]))
	if size > len(out)-8 {
		op.fail(ParameterListLength)
		return
	}

	list := out[8 : 8+size/16*16]
	if !op.checkUnmap(list) {
		return
	}

	op.unmapAll(list)
}

// unmapAll executes validated descriptors. It locks one range that spans all of them, so that it
// never has to wait for a lock between two descriptors.
func (op *Op) unmapAll(list []byte) {
	u := op.nexus.unit
	from, to := int64(math.MaxInt64), int64(0)
	for at := 0; at < len(list); at += 16 {
		off, n := u.extent(list[at:])
		from, to = min(from, off), max(to, off+n)
	}

	if from >= to {
		return
	}

	u.ranges.lock(&op.span, from, to-from, false)
	defer u.ranges.unlock(&op.span)

	off := from
	err := op.withSharedTurn(func(dev target.Device) error {
		for ; len(list) > 0 && !op.aborted.Load(); list = list[16:] {
			var n int64
			if off, n = u.extent(list); n == 0 {
				continue
			}
			if err := dev.Trim(off, n, op.writeThrough()); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		op.fault(err, WriteError, off)
	}
}

// extent is the range of a block descriptor in bytes.
func (u *Unit) extent(descriptor []byte) (off, n int64) {
	lba, blocks := binary.BigEndian.Uint64(descriptor), binary.BigEndian.Uint32(descriptor[8:])
	return int64(lba) * int64(u.blockSize), int64(blocks) * int64(u.blockSize)
}

func (op *Op) checkUnmap(list []byte) bool {
	if len(list) > unmapDescriptors*16 {
		return op.badParam(InvalidFieldInParams, 2)
	}

	var total uint64
	for at := 0; at < len(list); at += 16 {
		lba, blocks := binary.BigEndian.Uint64(list[at:]), uint64(binary.BigEndian.Uint32(list[at+8:]))
		if !op.place(lba, blocks) {
			return false
		}
		total += blocks
	}

	if total > uint64(op.nexus.unit.inBlocks(maxUnmap)) {
		return op.badParam(InvalidFieldInParams, 16)
	}
	return true
}
