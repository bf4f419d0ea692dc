package xfs

import "math/bits"

// A buffer item (struct xfs_buf_log_format) has a bitmap of the 128-byte pieces that changed in a
// range of sectors, followed by their new content.
const (
	bufferInodes    = 1 << 0 // inode buffer; the item changes only the unlinked list
	bufferCancelled = 1 << 1 // earlier items for this buffer must not be replayed
	bufferQuota     = 0x1c   // quota buffers
	bufferPiece     = 128
	bufferSectors   = 128 // 64 KiB, the largest block
	bufferMap       = 20  // offset of the bitmap
)

// buffer replays a buffer item.
func (p *replay) buffer(x *item, lsn uint64) error {
	h := x.regions[0]
	if len(h) < bufferMap {
		p.damaged = true
		return nil
	}

	flags, sectors, at := le16(h, 4), int64(le16(h, 6)), int64(le64(h, 8))
	switch {
	case sectors > bufferSectors || !p.within(at, sectors):
		p.damaged = true
		return nil
	case flags&bufferCancelled != 0:
		p.over.drop(at, sectors)
		return nil
	case flags&(bufferInodes|bufferQuota) != 0:
		return nil
	}

	b := make([]byte, sectors*logSector)
	newer, err := p.newer(b, at, lsn)
	if err != nil || newer {
		return err
	}

	if patchPieces(b, h[bufferMap:], int(le32(h, 16)), x.regions[1:]) {
		p.over.put(at, b)
	} else {
		p.damaged = true
	}

	return nil
}

// newer reads the buffer's current content into b and reports whether the copy on disk is at least
// as new as lsn.
func (p *replay) newer(b []byte, at int64, lsn uint64) (bool, error) {
	if p.over.holds(at) {
		return false, p.over.ReadAt(b, at*logSector)
	}
	if err := p.over.ReadAt(b, at*logSector); err != nil {
		return false, err
	}
	have, ok := p.f.stamp(b)
	return ok && have >= lsn, nil
}

// patchPieces copies runs into b, at the set bits in the bitmap of n 32-bit words. Adjacent bits
// can have several runs, because the kernel splits a run where its buffer is not contiguous in
// memory. It returns false if the runs do not match the bitmap or do not fit.
func patchPieces(b, words []byte, n int, runs [][]byte) bool {
	if n < 0 || n > len(words)/4 {
		return false
	}

	var word uint32
	set := func(i int) bool {
		if i/32 >= n {
			return false
		}
		word = le32(words, i/32*4)
		return word>>(i%32)&1 != 0
	}

	for i := 0; i < 32*n; {
		if !set(i) {
			if i++; i%32 == 0 {
				continue
			}
			i += min(bits.TrailingZeros32(word>>(i%32)), 32-i%32)
			continue
		}

		if len(runs) == 0 || len(runs[0]) < bufferPiece {
			return false
		}

		first := i
		for set(i) && (i-first)*bufferPiece < len(runs[0]) {
			i++
		}

		if len(runs[0]) != (i-first)*bufferPiece || i*bufferPiece > len(b) {
			return false
		}

		copy(b[first*bufferPiece:], runs[0])
		runs = runs[1:]
	}

	return true
}

// stamp returns the LSN of the last change written to a metadata block. ok is false if the block
// has no valid LSN.
func (f *FileSystem) stamp(b []byte) (lsn uint64, ok bool) {
	if !f.v5 || len(b) < logSector {
		return 0, false
	}

	at, id := 0, 0
	switch string(b[:4]) {
	case "AB3B", "AB3C", "RMB3", "R3FC", "IAB3", "FIB3":
		at, id = 24, 32
	case "BMA3":
		at, id = 32, 40
	case "XAGF":
		at, id = 208, 64
	case "XAFL":
		at, id = 24, 8
	case "XAGI":
		at, id = 320, 296
	case "XDB3", "XDD3", "XDF3":
		at, id = 16, 24
	case "XSLM", "XARM":
		at, id = 48, 16
	case "XFSB":
		return be64(b, 240), true
	default:
		switch be16(b, 8) {
		case 0x3df1, 0x3dff, 0x3ebe, 0x3bee: // directory index blocks and attribute blocks
			at, id = 24, 32
		default:
			return 0, false
		}
	}

	lsn = be64(b, at)
	return lsn, [16]byte(b[id:]) == f.uuid && lsn != 0 && lsn != 1<<64-1
}

// inodesPerAllocation returns the largest number of inodes that are allocated at once: a chunk, or
// a block if that is larger.
func (f *FileSystem) inodesPerAllocation() uint64 { return max(chunkInodes, uint64(1)<<f.inopLog) }

// create replays the allocation of an inode chunk (struct xfs_icreate_log). The inodes stay free
// until they are logged.
func (p *replay) create(x *item) error {
	h := x.regions[0]
	if len(h) < 28 {
		p.damaged = true
		return nil
	}

	ag, block := uint64(be32(h, 4)), uint64(be32(h, 8))
	count, size, blocks := uint64(be32(h, 12)), uint64(be32(h, 16)), uint64(be32(h, 20))
	span := p.f.agSpan(ag, block, blocks)
	if size != uint64(p.f.inodeSize) || count > p.f.inodesPerAllocation() || span.Len == 0 || uint64(span.Len) != count*size ||
		!p.within(span.Off/logSector, span.Len/logSector) {
		p.damaged = true
		return nil
	}

	p.over.put(span.Off/logSector, make([]byte, span.Len))
	return nil
}
