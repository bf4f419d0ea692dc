package xfs

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Formats of a fork and flags of an inode (struct xfs_dinode).
const (
	formatLocal   = 1
	formatExtents = 2
	formatTree    = 3

	flagRealtime = 1 << 0

	flag2BigTime = 1 << 3
	flag2NRext64 = 1 << 4
	flags2Known  = 0x7 | flag2BigTime | flag2NRext64 // 0x7: DAX, reflink, copy-on-write extent size hint

	chunkInodes = 64
)

// Inodes implements fs.FileSystem.
func (f *FileSystem) Inodes(visit func(*fs.Inode) bool) error {
	return f.inodes(fs.NewReadBudget(int64(f.blocks)), visit)
}

// Inode implements fs.FileSystem. An XFS inode number encodes the inode's location.
func (f *FileSystem) Inode(number uint64) (*fs.Inode, error) {
	bits := f.agBlkLog + f.inopLog
	record := f.record(chunk{ag: number >> bits, first: number & (1<<bits - 1)}, 0)
	if record.Len == 0 {
		return nil, nil
	}

	raw := make([]byte, f.inodeSize)
	if err := f.r.ReadAt(raw, record.Off); err != nil {
		return nil, fmt.Errorf("xfs inode %d: %w", number, err)
	}
	if f.v5 && be64(raw, 152) != number {
		return nil, nil // no inode chunk was ever allocated there
	}
	return f.parseInode(number, raw, record, fs.NewReadBudget(int64(f.blocks)))
}

func (f *FileSystem) inodes(fuel *fs.ReadBudget, visit func(*fs.Inode) bool) error {
	return f.visitChunks(fuel, func(c chunk) (bool, error) { return f.visitChunk(c, fuel, visit) })
}

func (f *FileSystem) visitChunks(fuel *fs.ReadBudget, visit func(chunk) (bool, error)) error {
	for ag := range f.ags {
		more, err := f.visitAG(ag, fuel, visit)
		if !more || err != nil {
			return err
		}
	}
	return nil
}

// chunk is a record of the inode tree. It describes 64 consecutive inodes.
type chunk struct {
	ag    uint64
	first uint64 // number of its first inode within the group
	free  uint64 // bit i: inode i is free
	holes uint16 // bit i: inodes 4i to 4i+3 are a hole in a sparse chunk
}

// visitAG calls visit for each chunk of an allocation group.
func (f *FileSystem) visitAG(ag uint64, fuel *fs.ReadBudget, visit func(chunk) (bool, error)) (bool, error) {
	agi, err := f.header(ag, 2, "XAGI")
	if err != nil || agi == nil {
		return true, err
	}

	t := &tree{f: f, ag: ag, magic: [2]string{"IAB3", "IABT"}, key: 4, fuel: fuel}
	t.leaf = func(b []byte, n int) (bool, error) {
		for i := range min(n, len(b)/16) {
			r := b[16*i:]
			c := chunk{ag: ag, first: uint64(be32(r, 0)), free: be64(r, 8)}
			if f.sparse {
				c.holes = be16(r, 4)
			}
			if more, err := visit(c); !more || err != nil {
				return more, err
			}
		}
		return true, nil
	}

	return t.walk(uint64(be32(agi, 20)), int(be32(agi, 24))-1)
}

// header reads sector n of an allocation group. It returns nil if the magic number or the group
// number is wrong.
func (f *FileSystem) header(ag uint64, n int64, magic string) ([]byte, error) {
	b := make([]byte, f.sector)
	if err := f.r.ReadAt(b, int64(ag*f.agBlocks)*f.block+n*f.sector); err != nil {
		return nil, fmt.Errorf("xfs header %s of allocation group %d: %w", magic, ag, err)
	}
	if string(b[:4]) != magic || uint64(be32(b, 8)) != ag {
		return nil, nil
	}
	return b, nil
}

// record returns the location of inode i of a chunk, or an empty range if it is in a hole or out of
// bounds.
func (f *FileSystem) record(c chunk, i uint64) target.Range {
	n := c.first + i
	s := f.agSpan(c.ag, n>>f.inopLog, 1)
	if s.Len == 0 || c.holes>>(i/4)&1 != 0 {
		return target.Range{}
	}
	return target.Range{Off: s.Off + int64(n&(1<<f.inopLog-1))*f.inodeSize, Len: f.inodeSize}
}

// records returns the locations of a chunk's inodes.
func (f *FileSystem) records(c chunk) ranges.Set {
	var out []target.Range
	for i := uint64(0); i < chunkInodes; i += 4 {
		first := f.record(c, i)
		out = append(out, target.Range{Off: first.Off, Len: 4 * first.Len})
	}
	return ranges.Union(out)
}

// visitChunk reads the inodes of a chunk that are in use.
func (f *FileSystem) visitChunk(c chunk, fuel *fs.ReadBudget, visit func(*fs.Inode) bool) (bool, error) {
	if !fuel.Use(1 + chunkInodes*f.inodeSize/f.block) {
		return false, nil
	}

	raw := make([]byte, f.inodeSize)
	for i := range uint64(chunkInodes) {
		record := f.record(c, i)
		if c.free>>i&1 != 0 || record.Len == 0 {
			continue
		}
		if err := f.r.ReadAt(raw, record.Off); err != nil {
			return false, fmt.Errorf("xfs inode at %d: %w", record.Off, err)
		}

		number := c.ag<<(f.agBlkLog+f.inopLog) | (c.first + i)
		ino, err := f.parseInode(number, raw, record, fuel)
		if err != nil {
			return false, err
		}
		if ino != nil && !visit(ino) {
			return false, nil
		}
	}

	return true, nil
}

// inUse reports whether a record is an inode of a known version that has a mode. Only a file system
// of version 4 has inodes of version 1.
func (f *FileSystem) inUse(raw []byte) bool {
	known := raw[4] == 2 || raw[4] == 3 || raw[4] == 1 && !f.v5
	return string(raw[:2]) == "IN" && be16(raw, 2) != 0 && known
}

// parseInode returns nil if raw is not an inode in use.
func (f *FileSystem) parseInode(number uint64, raw []byte, record target.Range, fuel *fs.ReadBudget) (*fs.Inode, error) {
	if !f.inUse(raw) {
		return nil, nil
	}

	flags2 := flags2Of(raw)

	ino := &fs.Inode{
		Number:     number,
		Generation: uint64(be32(raw, 92)),
		Links:      be32(raw, 16),
		Record:     record,
		Digest:     digest(raw),
		Size:       int64(be64(raw, 56) &^ (1 << 63)),
		Modified:   timeAt(raw, 40),
		Accessed:   timeAt(raw, 32),
		Unix:       unixOf(raw),
	}

	if raw[4] == 1 {
		ino.Links = uint32(be16(raw, 6)) // di_onlink
	}

	switch be16(raw, 2) >> 12 {
	case 0x8:
		ino.Type = fs.File
	case 0x4:
		ino.Type = fs.Dir
	case 0xa:
		ino.Type = fs.Symlink
	}

	if be16(raw, 90)&flagRealtime != 0 {
		ino.Opaque = "on the real-time device"
	} else if flags2&^flags2Known != 0 {
		ino.Opaque = "stored in an unknown way"
	}

	data, attributes := forksOf(raw)
	if ino.Unix.IsDevice() && len(data.bytes) >= 4 {
		ino.Unix.Major, ino.Unix.Minor = be32(data.bytes, 0)>>18, be32(data.bytes, 0)&(1<<18-1) // xfs_dev_t
	}
	if err := f.fork(ino, data, fuel); err != nil || raw[82] == 0 {
		return ino, err
	}

	mapped := fs.Inode{Type: fs.File}
	err := f.fork(&mapped, attributes, fuel)
	ino.Extra, ino.ExtraPartial = append(mapped.Nodes, fs.Places(mapped.Runs)...), mapped.Partial
	return ino, err
}

func flags2Of(raw []byte) uint64 {
	if raw[4] != 3 {
		return 0
	}
	return be64(raw, 120)
}

func unixOf(raw []byte) fs.Unix {
	return fs.Unix{Mode: be16(raw, 2), UID: be32(raw, 8), GID: be32(raw, 12)}
}

// storedFork is the part of an inode that holds or maps its data or its extended attributes.
type storedFork struct {
	format  byte
	extents uint64
	bytes   []byte
}

// forksOf returns the two forks of an inode. attributes has no bytes if the inode has no such fork.
func forksOf(raw []byte) (data, attributes storedFork) {
	data = storedFork{format: raw[5], extents: uint64(be32(raw, 76)), bytes: raw[forkBytes2:]}
	attributes = storedFork{format: raw[83], extents: uint64(be16(raw, 80))}
	if raw[4] == 3 {
		data.bytes = raw[coreBytes:]
	}
	if n := int(raw[82]) * 8; n > 0 && n <= len(data.bytes) {
		data.bytes, attributes.bytes = data.bytes[:n], data.bytes[n:]
	}
	if flags2Of(raw)&flag2NRext64 != 0 {
		data.extents, attributes.extents = be64(raw, 24), uint64(be32(raw, 76))
	}
	return data, attributes
}

// fork fills the inode's inline content or block map from a fork.
func (f *FileSystem) fork(ino *fs.Inode, stored storedFork, fuel *fs.ReadBudget) error {
	switch fork, extents := stored.bytes, stored.extents; stored.format {
	case formatLocal:
		ino.Inline = append([]byte(nil), fork[:min(int64(len(fork)), ino.Size)]...)
		ino.Partial = ino.Size > int64(len(fork))
	case formatExtents:
		w := &bmap{f: f, ino: ino}
		ino.Partial = extents > uint64(len(fork)/16)
		w.records(fork, int(min(extents, uint64(len(fork)/16))))
	case formatTree:
		w := &bmap{f: f, ino: ino, fuel: fuel}
		return w.root(fork)
	default:
		ino.Partial = ino.Type != fs.Other
	}

	return nil
}

// timeAt returns the timestamp at offset at of an inode.
func timeAt(raw []byte, at int) time.Time {
	if flags2Of(raw)&flag2BigTime != 0 {
		t := be64(raw, at)
		return time.Unix(int64(t/1e9)-1<<31, int64(t%1e9))
	}
	return time.Unix(int64(int32(be32(raw, at))), int64(be32(raw, at+4)))
}

// digest hashes an inode without the fields that depend on when it was flushed, so that the copies
// on disk and in the log have the same digest.
func digest(raw []byte) uint64 {
	b := append([]byte(nil), raw...)
	clear(b[nextUnlinked:][:8]) // and the checksum
	if b[4] == 3 {
		clear(b[inodeLSN:][:8])
	} else {
		clear(b[flushCount:][:2])
	}
	return fs.DigestOf(b)
}
