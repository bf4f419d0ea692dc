package scsi

import (
	"encoding/binary"
	"slices"
)

// Limits of EXTENDED COPY, as reported in the operating parameters (SPC-4, section 6.24.4).
const (
	copyTargets     = 8
	copySegments    = 64
	copyHeader      = 16
	copyTargetLen   = 32 // length of a target descriptor
	copySegmentLen  = 28 // length of a block-to-block segment descriptor
	copyDescriptors = copyTargets*copyTargetLen + copySegments*copySegmentLen
	copySegmentMax  = 0xffff * 4096 // maximum bytes that one segment copies
	copyStatusKept  = 16            // list identifiers remembered for each nexus

	copyTypeIdentity   = 0xe4 // target descriptor: identification descriptor
	copyTypeBlockBlock = 0x02 // segment descriptor: block device to block device
)

// copyStatus is the result of a finished copy, as reported by RECEIVE COPY STATUS.
type copyStatus struct {
	id       byte
	failed   bool
	segments int
	bytes    int64
}

// segment is a decoded block-to-block segment descriptor (SPC-4, section 6.4.6.2). Offsets and size
// are in bytes.
type segment struct {
	from, to       *Nexus
	src, dst, size int64
}

// parseExtendedCopy parses EXTENDED COPY, the third-party copy with a one-byte list identifier
// (SPC-4, section 6.3).
func parseExtendedCopy(op *Op) bool {
	n := op.u32(10)
	if n > copyHeader+copyDescriptors+4096 {
		return op.fail(ParameterListLength)
	}
	op.Class, op.OutLen, op.OutExact = Other, int(n), true
	return true
}

func runExtendedCopy(op *Op, out []byte) {
	if len(out) == 0 {
		return
	}

	targets, segments, ok := op.copyLists(out)
	if !ok {
		return
	}

	status := copyStatus{id: out[0]}
	for at := 0; at < len(segments) && op.Status == Good && !op.aborted.Load(); at += copySegmentLen {
		if s, ok := op.segment(segments[at:], targets); ok && op.copySegment(s) {
			status.segments++
			status.bytes += s.size
		}
	}

	status.failed = op.Status != Good
	if out[1]>>3&3 < 2 { // LIST ID USAGE: the identifier is held
		op.nexus.saveCopyStatus(status)
	}
}

// copyLists checks the parameter list (SPC-4, section 6.4) and returns target and segment
// descriptors.
func (op *Op) copyLists(out []byte) (targets, segments []byte, ok bool) {
	if len(out) < copyHeader {
		return nil, nil, op.fail(ParameterListLength)
	}

	nt, ns := int(binary.BigEndian.Uint16(out[2:])), int64(binary.BigEndian.Uint32(out[8:]))
	inline := binary.BigEndian.Uint32(out[12:])
	rest := int64(len(out) - copyHeader)
	switch {
	case int64(nt)+ns > copyDescriptors+copyTargetLen, int64(nt)+ns > rest:
		return nil, nil, op.fail(ParameterListLength)
	case inline > 0:
		return nil, nil, op.fail(InlineDataExceeded)
	case nt%copyTargetLen != 0:
		return nil, nil, op.badParam(InvalidFieldInParams, 2)
	case nt > copyTargets*copyTargetLen:
		return nil, nil, op.fail(TooManyTargetDescriptors)
	}

	targets, segments = out[copyHeader:][:nt], out[copyHeader+nt:][:ns]
	for at := 0; at < nt; at += copyTargetLen {
		if targets[at] != copyTypeIdentity {
			return nil, nil, op.badParam(UnsupportedTargetType, copyHeader+at)
		}
	}

	for at := 0; at < len(segments); at += copySegmentLen {
		switch {
		case segments[at] != copyTypeBlockBlock:
			return nil, nil, op.badParam(UnsupportedSegmentType, copyHeader+nt+at)
		case len(segments)-at < copySegmentLen:
			return nil, nil, op.fail(ParameterListLength)
		case at >= copySegments*copySegmentLen:
			return nil, nil, op.fail(TooManySegments)
		}
	}

	return targets, segments, true
}

// segment decodes a segment descriptor. It aborts the copy if the source or destination is unknown,
// inaccessible or out of range.
func (op *Op) segment(b, targets []byte) (segment, bool) {
	s := segment{
		from: op.copyNexus(targets, binary.BigEndian.Uint16(b[4:]), accessRead),
		to:   op.copyNexus(targets, binary.BigEndian.Uint16(b[6:]), accessWrite),
	}

	if s.from == nil || s.to == nil {
		return s, op.fail(CopyTargetNotReachable)
	}

	from, to := s.from.unit, s.to.unit
	count := from // the DC bit selects whose block size the length is counted in
	if b[1]&0x02 != 0 {
		count = to
	}

	src, dst := binary.BigEndian.Uint64(b[12:]), binary.BigEndian.Uint64(b[20:])
	s.size = int64(binary.BigEndian.Uint16(b[10:])) * int64(count.blockSize)
	if !from.holds(src, s.size) || !to.holds(dst, s.size) {
		return s, op.fail(CopyTargetNotReachable)
	}

	s.src, s.dst = int64(src)*int64(from.blockSize), int64(dst)*int64(to.blockSize)
	return s, true
}

// holds reports whether n bytes from lba on lie within the unit, in whole blocks.
func (u *Unit) holds(lba uint64, n int64) bool {
	blocks := u.lastLBA() + 1
	return n%int64(u.blockSize) == 0 && lba <= blocks && uint64(n/int64(u.blockSize)) <= blocks-lba
}

// copySegment copies s in chunks. Within one unit it copies backward if the destination lies after
// the source, so that no chunk overwrites data that has not been read yet.
func (op *Op) copySegment(s segment) bool {
	buf := scratch.Get().(*[step]byte)
	defer scratch.Put(buf)

	backward := s.from.unit == s.to.unit && s.src < s.dst
	for done := int64(0); done < s.size; done += step {
		n := min(step, s.size-done)
		at := done
		if backward {
			at = s.size - done - n
		}
		if op.aborted.Load() || !op.copyRead(s.from, buf[:n], s.src+at) || !op.copyWrite(s.to, buf[:n], s.dst+at) {
			return false
		}
	}

	return true
}

func (op *Op) copyRead(from *Nexus, buf []byte, off int64) bool {
	if !from.beginCopyStep(accessRead) {
		return op.fail(CopyTargetNotReachable)
	}
	defer from.endCopyStep()
	if err := from.unit.dev.ReadAt(buf, off); err != nil {
		return op.copyFault(from.unit, err, UnrecoveredReadError, off)
	}
	return true
}

func (op *Op) copyWrite(to *Nexus, buf []byte, off int64) bool {
	if !to.claimWrite() || !to.beginCopyStep(accessWrite) {
		return op.fail(CopyTargetNotReachable)
	}
	defer to.endCopyStep()
	u := to.unit
	u.ranges.lock(&op.span, off, int64(len(buf)), false)
	defer u.ranges.unlock(&op.span)
	if err := op.nexus.writeAt(u.dev, buf, off, !u.modes.cache.Load()); err != nil {
		return op.copyFault(u, err, WriteError, off)
	}
	return true
}

// copyFault fails op after an error of the device of u, and returns false. The error of another
// unit aborts the copy, because the initiator would attribute its sense data to the unit that
// received the command.
func (op *Op) copyFault(u *Unit, err error, code Code, off int64) bool {
	if u != op.nexus.unit {
		return op.fail(CopyTargetFailure)
	}
	op.fault(err, code, off)
	return false
}

// saveCopyStatus stores the status of a finished copy. Beyond copyStatusKept entries it evicts the
// oldest.
func (n *Nexus) saveCopyStatus(s copyStatus) {
	n.unit.mu.Lock()
	defer n.unit.mu.Unlock()
	n.copies = slices.DeleteFunc(n.copies, func(o copyStatus) bool { return o.id == s.id })
	if len(n.copies) == copyStatusKept {
		n.copies = slices.Delete(n.copies, 0, 1)
	}
	n.copies = append(n.copies, s)
}

func parseReceiveCopy(op *Op) bool {
	op.alloc = int(op.u32(10))
	return true
}

// runCopyStatus implements RECEIVE COPY STATUS (SPC-4, section 6.24.2).
func runCopyStatus(op *Op, _ []byte) {
	n := op.nexus
	n.unit.mu.Lock()
	defer n.unit.mu.Unlock()

	i := slices.IndexFunc(n.copies, func(s copyStatus) bool { return s.id == op.cdb[2] })
	if i < 0 {
		op.badField(2)
		return
	}

	s := n.copies[i]
	n.copies = slices.Delete(n.copies, i, i+1)
	b := make([]byte, 12)
	b[3] = 8
	b[4] = 1 // ended without errors

	if s.failed {
		b[4] = 2
	}

	binary.BigEndian.PutUint16(b[5:], uint16(s.segments))
	b[7] = 1 // the count is in KiB
	binary.BigEndian.PutUint32(b[8:], uint32(s.bytes>>10))
	op.reply(b)
}

// runCopyParameters implements RECEIVE COPY OPERATING PARAMETERS (SPC-4, section 6.24.4).
func runCopyParameters(op *Op, _ []byte) {
	b := make([]byte, 46)
	binary.BigEndian.PutUint32(b, uint32(len(b)-4))
	b[4] = 0x01 // SNLID: a list identifier is not needed
	binary.BigEndian.PutUint16(b[8:], copyTargets)
	binary.BigEndian.PutUint16(b[10:], copySegments)
	binary.BigEndian.PutUint32(b[12:], copyDescriptors)
	binary.BigEndian.PutUint32(b[16:], copySegmentMax)
	binary.BigEndian.PutUint16(b[34:], 0xffff) // total concurrent copies
	b[36] = 0xff                               // concurrent copies per initiator
	b[37] = 9                                  // granularity of data segments, log2
	b[43] = 2
	b[44], b[45] = copyTypeBlockBlock, copyTypeIdentity
	op.reply(b)
}
