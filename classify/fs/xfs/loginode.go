package xfs

import "encoding/binary"

// An inode item (struct xfs_inode_log_format) has the inode core in host byte order (struct
// xfs_log_dinode), followed by the forks that changed.
const (
	dataRoot         = 0x8 // the region holds a B+tree root in its in-memory format
	fieldsData       = 0x2 | 0x4 | dataRoot
	attributesRoot   = 0x100
	fieldsAttributes = 0x40 | 0x80 | attributesRoot
	inodeFormat      = 52 // size of the format header without padding; 56 with padding

	coreBytes    = 176 // version 3
	coreBytes2   = 96  // version 2 in the log
	forkBytes2   = 100 // and on disk
	flushCount   = 30  // offset of the two-byte flush counter in version 2
	nextUnlinked = 96
	inodeLSN     = 112
)

// coreNumbers lists the offset and size of each integer field of an inode core, except the
// timestamps.
var coreNumbers = [...]struct{ at, n int }{
	{0, 2}, {2, 2}, {6, 2}, {8, 4}, {12, 4}, {16, 4}, {20, 2}, {22, 2}, {56, 8}, {64, 8}, {72, 4}, {76, 4}, {80, 2}, {84, 4},
	{88, 2}, {90, 2}, {92, 4},
}

// coreNumbers3 lists the additional integer fields of version 3.
var coreNumbers3 = [...]struct{ at, n int }{{24, 8}, {104, 8}, {112, 8}, {120, 8}, {128, 4}, {152, 8}}

// inode replays an inode item.
func (p *replay) inode(x *item, lsn uint64) error {
	h := x.regions[0]
	if len(h) < inodeFormat || len(x.regions) < 2 {
		p.damaged = true
		return nil
	}

	at := 16 // offset of the inode number
	if len(h) == inodeFormat {
		at = 12
	}

	fields, blkno, in := le32(h, 4), int64(le64(h, at+24)), int64(le32(h, at+36))
	sector, sectors := blkno+in/logSector, max(1, p.f.inodeSize/logSector)
	if in > 1<<16 || in%p.f.inodeSize != 0 || blkno < 0 || blkno > p.f.size/logSector || !p.within(sector, sectors) {
		p.damaged = true
		return nil
	}

	b := make([]byte, sectors*logSector)
	if err := p.over.ReadAt(b, sector*logSector); err != nil {
		return err
	}

	raw := b[in%logSector:][:p.f.inodeSize]
	if string(raw[:2]) == "IN" && raw[4] == 3 && !p.over.holds(sector) {
		if have := be64(raw, inodeLSN); have != 1<<64-1 && have > lsn {
			return nil
		}
	}

	if p.patchInode(raw, x.regions[1:], fields, lsn) {
		p.over.put(sector, b)
	} else {
		p.damaged = true
	}

	return nil
}

// patchInode applies an item's regions to an on-disk inode. It returns false if they are invalid.
func (p *replay) patchInode(raw []byte, regions [][]byte, fields uint32, lsn uint64) bool {
	core, v3 := regions[0], p.f.v5
	n, fork := coreBytes2, forkBytes2
	if v3 {
		n, fork = coreBytes, coreBytes
	}
	if len(core) < n || le16(core, 0) != 'I'<<8|'N' || (core[4] == 3) != v3 {
		return false
	}

	unlinked := [4]byte{0xff, 0xff, 0xff, 0xff}
	if string(raw[:2]) == "IN" {
		unlinked = [4]byte(raw[nextUnlinked:])
	}

	copy(raw, core[:n])
	swapCore(raw, v3)
	copy(raw[nextUnlinked:], unlinked[:])

	if v3 {
		binary.BigEndian.PutUint64(raw[inodeLSN:], lsn)
	}

	data, attributes := raw[fork:], []byte(nil)
	if n := int(raw[82]) * 8; n > 0 && n <= len(data) {
		data, attributes = data[:n], data[n:]
	}

	regions = regions[1:]
	if fields&fieldsData != 0 {
		if len(regions) == 0 || !p.patchFork(data, regions[0], fields&dataRoot != 0) {
			return false
		}
		regions = regions[1:]
	}

	if fields&fieldsAttributes != 0 {
		return len(regions) > 0 && p.patchFork(attributes, regions[0], fields&attributesRoot != 0)
	}
	return true
}

// patchFork copies a region into a fork, converting it first if it is a B+tree root.
func (p *replay) patchFork(fork, region []byte, root bool) bool {
	if root {
		return p.patchRoot(fork, region)
	}
	copy(fork, region)
	return len(region) <= len(fork)+3 // inline data is padded to a multiple of four bytes
}

// patchRoot converts the root of an extent tree from its in-memory format (struct xfs_btree_block)
// to its format in the inode (struct xfs_bmdr_block).
func (p *replay) patchRoot(fork, root []byte) bool {
	head := 24
	if p.f.v5 {
		head = 72
	}
	if len(root) < head || len(fork) < 4 {
		return false
	}

	n := int(be16(root, 6))
	from, to := (len(root)-head)/16, (len(fork)-4)/16
	if n > from || n > to {
		return false
	}

	copy(fork[:4], root[4:8])
	copy(fork[4:][:8*n], root[head:])
	copy(fork[4+8*to:][:8*n], root[head+8*from:])
	return true
}

// swapCore converts an inode core from little-endian to the big-endian disk format.
func swapCore(b []byte, v3 bool) {
	times, bigTime := []int{32, 40, 48}, false
	for _, f := range coreNumbers {
		reverse(b[f.at:][:f.n])
	}

	if v3 {
		bigTime = le64(b, 120)&flag2BigTime != 0
		times = append(times, 144)
		for _, f := range coreNumbers3 {
			reverse(b[f.at:][:f.n])
		}
	} else {
		reverse(b[flushCount:][:2])
	}

	for _, at := range times {
		if bigTime {
			reverse(b[at:][:8])
		} else {
			reverse(b[at:][:4])
			reverse(b[at+4:][:4])
		}
	}
}

func reverse(b []byte) {
	for i, k := 0, len(b)-1; i < k; i, k = i+1, k-1 {
		b[i], b[k] = b[k], b[i]
	}
}
