package ext4

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Inode flags, "Index Nodes".
const (
	flagEncrypted  = 0x800
	flagExtents    = 0x80000
	flagEAInode    = 0x200000
	flagInlineData = 0x10000000

	// flagsKnown are the flags that do not change how the content is stored: all except compressed
	// blocks (0x200), the three snapshot flags and the highest bit.
	flagsKnown = 0x72fffdff
)

// Inodes implements fs.FileSystem. It skips inodes that the bitmap marks as free.
func (f *FileSystem) Inodes(visit func(*fs.Inode) bool) error {
	return f.visitInodes(visit, fs.NewReadBudget(int64(f.blocks)), false)
}

// Inode implements fs.FileSystem.
func (f *FileSystem) Inode(number uint64) (*fs.Inode, error) {
	ino, _, err := f.readInode(number, fs.NewReadBudget(int64(f.blocks)))
	return ino, err
}

// visitInodes reads the inode tables. With nodesOnly, it fills Runs only for directories; other
// inodes get only Nodes.
func (f *FileSystem) visitInodes(visit func(*fs.Inode) bool, fuel *fs.ReadBudget, nodesOnly bool) error {
	t := f.newTables(fuel, visit)
	t.nodesOnly = nodesOnly
	return t.all()
}

// errStopWalk ends a walk early.
var errStopWalk = errors.New("enough")

// tables walks the inode tables.
type tables struct {
	*FileSystem
	fuel          *fs.ReadBudget
	nodesOnly     bool
	visit         func(*fs.Inode) bool
	only          ranges.Set // records outside these ranges are skipped
	table, bitmap []byte
}

func (f *FileSystem) newTables(fuel *fs.ReadBudget, visit func(*fs.Inode) bool) *tables {
	return &tables{
		FileSystem: f,
		fuel:       fuel,
		visit:      visit,
		only:       ranges.Set{{Len: f.Size()}},
		table:      make([]byte, step),
		bitmap:     make([]byte, f.block),
	}
}

// all visits the inodes of all groups.
func (t *tables) all() error {
	if err := t.visitGroups(t.group); !errors.Is(err, errStopWalk) {
		return err
	}
	return nil
}

// group visits the inodes of group g.
func (t *tables) group(g uint64, d group) error {
	if d.used == 0 || !t.inTree(d.inodeTable) || !t.inTree(d.inodeBitmap) || d.inodeTable+t.inodeTableBlocks() > t.blocks {
		return nil
	}

	asked := t.only.Units(int64(d.inodeTable)*t.block, t.inodeSize, int64(d.used))
	if len(asked) == 0 {
		return nil
	}
	if err := t.r.ReadAt(t.bitmap, int64(d.inodeBitmap)*t.block); err != nil {
		return fmt.Errorf("ext4 inode bitmap of group %d: %w", g, err)
	}

	per := uint64(int64(len(t.table)) / t.inodeSize)
	for _, r := range asked {
		for first, end := uint64(r.Off), uint64(r.End()); first < end; first += per {
			if err := t.part(g, d, first, min(per, end-first)); err != nil {
				return err
			}
		}
	}

	return nil
}

// part visits n inodes of group g, starting at index first.
func (t *tables) part(g uint64, d group, first, n uint64) error {
	if !t.fuel.Use(1 + int64(n)*t.inodeSize/t.block) {
		return errStopWalk
	}

	at := int64(d.inodeTable)*t.block + int64(first)*t.inodeSize
	if err := t.r.ReadAt(t.table[:int64(n)*t.inodeSize], at); err != nil {
		return fmt.Errorf("ext4 inode table of group %d: %w", g, err)
	}

	for i := range n {
		if j := first + i; t.bitmap[j/8]>>(j%8)&1 == 0 {
			continue
		}
		record := target.Range{Off: at + int64(i)*t.inodeSize, Len: t.inodeSize}
		ino, err := t.parseInode(g*t.inodesPerGroup+first+i+1, t.table[int64(i)*t.inodeSize:][:t.inodeSize], record, t.fuel, t.nodesOnly)
		if err != nil {
			return err
		}
		if ino != nil && !t.visit(ino) {
			return errStopWalk
		}
	}

	return nil
}

// readInode returns inode number, counted from 1, or nil if it is out of bounds or not in use.
func (f *FileSystem) readInode(number uint64, fuel *fs.ReadBudget) (*fs.Inode, []byte, error) {
	if number == 0 || number > f.groups*f.inodesPerGroup {
		return nil, nil, nil
	}

	g, i := (number-1)/f.inodesPerGroup, (number-1)%f.inodesPerGroup
	d, err := f.readGroup(g)
	if err != nil {
		return nil, nil, err
	}
	if d.inodeTable <= f.firstData || d.inodeTable+f.inodeTableBlocks() > f.blocks {
		return nil, nil, nil
	}

	at := int64(d.inodeTable)*f.block + int64(i)*f.inodeSize
	raw := make([]byte, f.inodeSize)
	if err := f.r.ReadAt(raw, at); err != nil {
		return nil, nil, fmt.Errorf("ext4 inode %d: %w", number, err)
	}

	ino, err := f.parseInode(number, raw, target.Range{Off: at, Len: f.inodeSize}, fuel, false)
	return ino, raw, err
}

// parseInode returns nil for an inode that is not in use.
func (f *FileSystem) parseInode(number uint64, raw []byte, record target.Range, fuel *fs.ReadBudget, nodesOnly bool) (*fs.Inode, error) {
	mode, links := le16(raw, 0x0), le16(raw, 0x1a)
	if mode == 0 || links == 0 || number == resizeInode {
		return nil, nil
	}

	ino := &fs.Inode{
		Number:     number,
		Generation: uint64(le32(raw, 0x64)),
		Links:      uint32(links),
		Record:     record,
		Digest:     fs.DigestOf(raw),
		Size:       int64(uint64(le32(raw, 0x4)) | uint64(le32(raw, 0x6c))<<32),
		Modified:   timeAt(raw, 0x10, 0x88),
		Accessed:   timeAt(raw, 0x8, 0x8c),
		Unix:       unixOf(raw),
	}
	if ino.Size < 0 {
		ino.Size = 0
	}

	switch mode >> 12 {
	case 0x8:
		ino.Type = fs.File
	case 0x4:
		ino.Type = fs.Dir
	case 0xa:
		ino.Type = fs.Symlink
	}

	if block := f.attributeBlock(raw); f.inTree(block) {
		ino.Extra = []target.Range{f.span(block, 1)}
	} else {
		ino.ExtraPartial = block != 0
	}

	flags, iblock := le32(raw, 0x20), raw[0x28:0x28+60]
	if flags&flagEncrypted != 0 {
		ino.Opaque = "encrypted"
	} else if flags&^flagsKnown != 0 {
		ino.Opaque = "stored in an unknown way"
	}

	switch {
	case flags&flagInlineData != 0:
		ino.Inline = append(append(make([]byte, 0, len(raw)), iblock...), inlineRest(raw)...)
		ino.Partial = ino.Size > int64(len(ino.Inline))
		ino.Inline = ino.Inline[:min(int64(len(ino.Inline)), ino.Size)]
	case ino.Type == fs.Symlink && ino.Size < 60:
		ino.Inline = append([]byte(nil), iblock[:ino.Size]...)
	case ino.Type == fs.Other:
	default:
		w := &walk{f: f, ino: ino, fuel: fuel, skipLeaves: nodesOnly && ino.Type != fs.Dir}
		return ino, w.file(iblock, flags)
	}

	return ino, nil
}

// attributeBlock returns i_file_acl, the block for extended attributes that do not fit in the
// inode, or 0.
func (f *FileSystem) attributeBlock(raw []byte) uint64 {
	block := uint64(le32(raw, 0x68))
	if le32(f.sb[:], 0x60)&incompat64Bit != 0 {
		block |= uint64(le16(raw, 0x76)) << 32
	}
	return block
}

// timeAt returns the timestamp at offset at. The field at offset extra adds nanoseconds and later
// epochs, if the inode is large enough to have it.
func timeAt(raw []byte, at, extra int) time.Time {
	sec, nsec := int64(int32(le32(raw, at))), int64(0)
	if len(raw) >= extra+4 && 0x80+int(le16(raw, 0x80)) >= extra+4 {
		bits := le32(raw, extra)
		sec += int64(bits&3) << 32
		nsec = int64(bits >> 2)
	}
	return time.Unix(sec, nsec)
}

// unixOf returns an inode's owner and mode. A device has its number in i_block, in the old 16-bit
// or the new 32-bit encoding.
func unixOf(raw []byte) fs.Unix {
	u := fs.Unix{
		Mode: le16(raw, 0x0),
		UID:  uint32(le16(raw, 0x2)) | uint32(le16(raw, 0x78))<<16,
		GID:  uint32(le16(raw, 0x18)) | uint32(le16(raw, 0x7a))<<16,
	}

	switch short, long := le32(raw, 0x28), le32(raw, 0x2c); {
	case !u.IsDevice():
	case short != 0:
		u.Major, u.Minor = short>>8&0xff, short&0xff
	default:
		u.Major, u.Minor = long>>8&0xfff, long&0xff|long>>12&0xfff00
	}

	return u
}

// Readlink implements fs.FileSystem.
func (f *FileSystem) Readlink(link *fs.Inode) (string, error) {
	if link.Size == 0 || link.Size > fs.MaxLinkBytes {
		return "", fs.ErrDamaged
	}
	b, err := f.readAll(link, link.Size)
	return string(b), err
}

// readAll returns the content of a small inode that must have size bytes and no holes.
func (f *FileSystem) readAll(ino *fs.Inode, size int64) ([]byte, error) {
	if ino == nil || ino.Partial || ino.Size != size {
		return nil, fs.ErrDamaged
	}
	if ino.Inline != nil {
		return ino.Inline, nil
	}

	b := make([]byte, size)
	covered, err := fs.ReadRuns(f.r, ino.Runs, b, 0)
	if err == nil && !covered {
		err = fs.ErrDamaged
	}
	return b, err
}

// journalFile returns the journal's inode, or nil. If the inode maps no blocks, it uses the backup
// of the block map in the superblock.
func (f *FileSystem) journalFile(fuel *fs.ReadBudget) (*fs.Inode, error) {
	if f.journalInode == 0 {
		return nil, nil
	}

	ino, raw, err := f.readInode(f.journalInode, fuel)
	if err != nil || raw == nil {
		return nil, err
	}
	if ino != nil && len(ino.Runs) > 0 {
		return ino, nil
	}

	backup := f.sb[0x10c : 0x10c+60]
	ino = &fs.Inode{Number: f.journalInode, Type: fs.File, Size: int64(le32(f.sb[:], 0x10c+64))}
	flags := uint32(0)
	if le16(backup, 0) == extentMagic {
		flags = flagExtents
	}
	return ino, (&walk{f: f, ino: ino, fuel: fuel}).file(backup, flags)
}
