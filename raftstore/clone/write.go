package clone

import (
	"errors"
	"io"

	"github.com/weirstor/weir/target"
)

// edges holds the base's content of the first and last blocks of an unaligned write. A field is nil
// if the write covers the whole block or the block is not absent.
type edges struct{ head, tail []byte }

// blockRange returns the offset and length of block b.
func (o *overlay) blockRange(b uint64) (off int64, n int) {
	off = int64(b) * BlockBytes
	return off, int(min(BlockBytes, o.size-off))
}

// readEdges reads the absent blocks that a write of n bytes at off covers only partly. It needs no
// lock, because the base never changes.
func (o *overlay) readEdges(off int64, n int) (e edges, err error) {
	end := off + int64(n)
	if off%BlockBytes != 0 {
		if e.head, err = o.baseBlock(uint64(off / BlockBytes)); err != nil {
			return e, err
		}
	}
	if end%BlockBytes != 0 && end != o.size {
		e.tail, err = o.baseBlock(uint64(end / BlockBytes))
	}
	return e, err
}

// baseBlock returns the base's content of a block, or nil if the block is not absent.
func (o *overlay) baseBlock(b uint64) ([]byte, error) {
	if c, _ := o.classify(b, b); c != absent {
		return nil, nil
	}
	off, n := o.blockRange(b)
	p := make([]byte, n)
	if err := await(o.base, p, off, o.closing.Load); err != nil {
		return nil, ioError("read", off, n, err)
	}
	return p, nil
}

// write stores p at off.
func (o *overlay) write(p []byte, off int64) error {
	if len(p) == 0 {
		return nil
	}

	e, err := o.readEdges(off, len(p))
	if err != nil {
		return err
	}

	first, last := uint64(off/BlockBytes), uint64(off+int64(len(p))-1)/BlockBytes
	defer o.stripes.lock(first, last)()

	o.gate.RLock()
	defer o.gate.RUnlock()

	if err := o.beginHostChange(first, last); err != nil {
		return err
	}

	for b := first; b <= last; {
		c, n := o.classify(b, last)
		if err := o.writeRun(c, b, n, p, off, e); err != nil {
			return err
		}
		b += n
	}

	return nil
}

// writeRun stores the part of p that falls on the n blocks from block b on, all of one class.
func (o *overlay) writeRun(c class, b, n uint64, p []byte, off int64, e edges) error {
	start := int64(b) * BlockBytes
	end := min(start+int64(n)*BlockBytes, o.size)
	from, to := max(off, start), min(off+int64(len(p)), end)
	part := p[from-off : to-off]
	if from != start || to != end {
		whole := make([]byte, end-start)
		if err := o.fillEdges(c, whole, start, from, to, e); err != nil {
			return err
		}
		copy(whole[from-start:], part)
		part = whole
	}

	if c == committed {
		return o.store(part, start)
	}
	return o.install(c, b, part)
}

// fillEdges fills in the parts of whole that a write to [from, to) leaves unchanged. whole starts
// at offset start.
func (o *overlay) fillEdges(c class, whole []byte, start, from, to int64, e edges) error {
	if c == absent {
		if from != start {
			copy(whole, e.head)
		}
		if tail := to / BlockBytes * BlockBytes; to != start+int64(len(whole)) {
			copy(whole[tail-start:], e.tail)
		}
		return nil
	}

	end := start + int64(len(whole))
	for _, at := range []int64{start, (end - 1) / BlockBytes * BlockBytes} {
		part := whole[at-start : min(at+BlockBytes, end)-start]
		if from <= at && at+int64(len(part)) <= to {
			continue // the write replaces the block, so its damage does not matter
		}
		if err := o.readLocked(uint64(at/BlockBytes), part); err != nil {
			return ioError("read", at, len(part), err)
		}
	}

	return nil
}

// install writes whole blocks that are not committed. For absent blocks, the data is written before
// the record, so that a record never refers to a block that was not written. For open blocks, the
// record is written first, so that the content always matches the checksum of some record.
func (o *overlay) install(c class, b uint64, p []byte) error {
	off := int64(b) * BlockBytes
	if c == absent {
		if err := o.store(p, off); err != nil {
			return err
		}
	}

	if err := o.appendToMap(dataRecord(b, p)); err != nil {
		return err
	}
	if c == open {
		return o.store(p, off)
	}

	o.add(b, blockCount(int64(len(p))))
	return nil
}

// store writes whole blocks and their checksums. The checksums come first, so that a full disk
// cannot leave new data without space for them.
func (o *overlay) store(p []byte, off int64) error {
	b, n := uint64(off/BlockBytes), blockCount(int64(len(p)))
	err := o.check.sums.put(b, p)
	if err == nil {
		_, err = o.data.WriteAt(p, off)
	}
	return o.changed("write", b, n, p, err)
}

// changed ends a change of n blocks that had the result err. p is their new content, or nil for
// zeroes.
func (o *overlay) changed(what string, b, n uint64, p []byte, err error) error {
	if err != nil {
		o.resumAfterFailure(b, n)
		return ioError(what, int64(b)*BlockBytes, int(n)*BlockBytes, err)
	}
	o.check.overwritten(b, n)
	o.lost.update(int64(b)*BlockBytes, int64(n)*BlockBytes, p)
	return nil
}

// appendToMap appends a record to the map.
func (o *overlay) appendToMap(r record) error {
	if err := o.maps.append(r); err != nil {
		return o.mapError(r.first, err)
	}
	return nil
}

// mapError handles the failure to record a change of block b. Anything but a full disk disables
// writes.
func (o *overlay) mapError(b uint64, err error) error {
	if err = ioError("map", int64(b)*BlockBytes, 0, err); !errors.Is(err, target.ErrNoSpace) {
		return o.fail(err)
	}
	return err
}

// zeroStep is how many bytes are zeroed at a time.
const zeroStep = 1 << 30

// zeroable returns how many of the n bytes at off to zero in one step, during which hosts must
// wait. That is zeroStep, or more if the data file already has a longer hole there.
func (o *overlay) zeroable(off, n int64) int64 {
	if n <= zeroStep {
		return n
	}
	next, err := o.data.NextData(off)
	switch {
	case errors.Is(err, io.EOF):
		return n
	case err != nil:
		return zeroStep
	}
	return min(n, max(zeroStep, next/BlockBytes*BlockBytes-off))
}

var zeroes [1 << 20]byte

// zero makes [off, off+n) read as zeroes. If allocated is set, it writes zeroes instead of punching
// a hole.
func (o *overlay) zero(off, n int64, allocated bool) error {
	end := off + n
	for off < end {
		if head := off % BlockBytes; head != 0 || end-off < BlockBytes && end != o.size {
			part := min(BlockBytes-head, end-off)
			if err := o.write(zeroes[:part], off); err != nil {
				return err
			}
			off += part
			continue
		}

		part := min(end-off, zeroStep)
		if !allocated {
			part = o.zeroable(off, end-off)
		}
		if off+part != o.size {
			part -= part % BlockBytes
		}
		if err := o.zeroBlocks(uint64(off/BlockBytes), blockCount(part), allocated); err != nil {
			return err
		}

		off += part
	}

	return nil
}

// zeroBlocks makes whole blocks zero.
func (o *overlay) zeroBlocks(first, count uint64, allocated bool) error {
	last := first + count - 1
	defer o.stripes.lock(first, last)()

	o.gate.RLock()
	defer o.gate.RUnlock()

	if err := o.beginHostChange(first, last); err != nil {
		return err
	}

	for b := first; b <= last; {
		c, n := o.classify(b, last)
		if err := o.zeroRun(c, b, n, allocated); err != nil {
			return err
		}
		b += n
	}

	return nil
}

// zeroRun zeroes blocks of one class. It orders the data and the record as install does.
func (o *overlay) zeroRun(c class, b, n uint64, allocated bool) error {
	if c == open {
		if err := o.appendToMap(zeroRecord(b, n)); err != nil {
			return err
		}
	}

	if err := o.clear(b, n, allocated); err != nil {
		return err
	}
	if c != absent {
		return nil
	}
	if err := o.appendToMap(zeroRecord(b, n)); err != nil {
		return err
	}

	o.add(b, n)
	return nil
}

// clear makes blocks of the data file zero.
func (o *overlay) clear(b, n uint64, allocated bool) error {
	off := int64(b) * BlockBytes
	end := min(off+int64(n)*BlockBytes, o.size)
	if !allocated {
		err := o.data.Punch(off, end-off)
		if err == nil {
			err = o.check.sums.zero(b, n)
		}
		return o.changed("zero", b, n, nil, err)
	}

	for off < end {
		part := min(end-off, int64(len(zeroes)))
		if err := o.store(zeroes[:part], off); err != nil {
			return err
		}
		off += part
	}

	return nil
}
