package ext4

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/ranges"
)

// Block types and flags of the journal ("Journal (jbd2)"). Everything in it is big-endian.
const (
	jbdMagic      = 0xc03b3998
	jbdDescriptor = 1
	jbdCommit     = 2
	jbdSuperV1    = 3
	jbdSuperV2    = 4
	jbdRevoke     = 5

	jbdCompatChecksum = 0x1 // version 1: each commit block has a checksum of its transaction

	jbdIncompat64Bit  = 0x2
	jbdIncompatAsync  = 0x4 // a commit block may reach the disk before the rest of its transaction
	jbdIncompatCsumV2 = 0x8
	jbdIncompatCsumV3 = 0x10
	// jbdIncompatKnown are the supported features: those above and revoke records. Fast commits
	// (0x20) are not supported; they add records of another format after the transactions.
	jbdIncompatKnown = 0x1 | jbdIncompat64Bit | jbdIncompatAsync | jbdIncompatCsumV2 | jbdIncompatCsumV3

	tagEscaped = 0x1 // the block starts with the magic number, which the journal stores as zeroes
	tagSameID  = 0x2 // no UUID follows
	tagLast    = 0x8

	maxJournalBytes = 4 << 30
)

// Replayed returns a View of the file system as a mount would see it, with the journal's committed
// transactions overlaid in memory. The Replay lists the replaced blocks or explains why the journal
// cannot be read. If the journal is missing or empty, the View is the original one. As in kernel
// recovery, the scan ends at the first block that is out of sequence, and a last transaction that
// was not written completely does not count.
func (f *FileSystem) Replayed() (fs.View, fs.Replay, error) {
	ino, err := f.journalFile(fs.NewReadBudget(maxNodes))
	if err != nil || ino == nil {
		return f.r, f.unreplayed("its journal is on another device"), err
	}

	j := &journal{f: f, runs: ino.Runs, newest: map[uint64]journaled{}}
	ok, err := j.open()
	switch {
	case err != nil || j.empty:
		return f.r, fs.Replay{}, err
	case j.incompat&^jbdIncompatKnown != 0:
		return f.r, f.unreplayed("its journal has entries of a newer kind"), nil
	case !ok:
		return f.r, f.unreplayed("its journal is damaged or too large"), nil
	}

	if err := j.scan(); err != nil {
		return f.r, fs.Replay{}, err
	}

	cut := ""
	if j.damaged {
		cut = "its journal is damaged"
	}
	if len(j.newest) == 0 {
		return f.r, fs.Replay{Cut: cut}, nil
	}

	var over []target.Range
	for block := range j.newest {
		over = append(over, target.Range{Off: int64(block) * f.block, Len: f.block})
	}

	return newOverlay(f, j.newest), fs.Replay{Blocks: len(over), Over: ranges.Union(over), Cut: cut}, nil
}

// unreplayed returns the result for an unreadable journal. It gives the reason only if the file
// system needs recovery.
func (f *FileSystem) unreplayed(why string) fs.Replay {
	if !f.recover {
		return fs.Replay{}
	}
	return fs.Replay{Cut: why}
}

// journaled locates the newest copy of a block in the journal.
type journaled struct {
	off      int64
	sequence uint32
	escaped  bool
}

// journal walks the transactions that recovery would replay.
type journal struct {
	f        *FileSystem
	runs     []fs.Run
	compat   uint32
	incompat uint32
	seed     uint32 // CRC-32C of the journal's UUID
	first    uint64 // first journal block of the ring
	end      uint64 // block after the last one of the ring
	start    uint64 // block of the oldest transaction
	sequence uint32 // of the oldest transaction
	empty    bool   // the journal is clean and has nothing to replay

	newest  map[uint64]journaled
	damaged bool // a committed transaction could not be replayed
}

// transaction collects the blocks of a transaction whose commit block has not been read yet.
type transaction struct {
	sequence uint32
	blocks   map[uint64]journaled
	revokes  []uint64
	sum      uint32 // version 1 checksum of the blocks so far
	invalid  bool   // a block is missing, or does not match its checksum
}

func newTransaction(sequence uint32) *transaction {
	return &transaction{sequence: sequence, blocks: map[uint64]journaled{}, sum: ^uint32(0)}
}

// open reads the journal's superblock and reports whether the journal can be replayed.
func (j *journal) open() (bool, error) {
	b, err := j.read(0)
	if err != nil || b == nil {
		return false, err
	}

	kind := be32(b, 4)
	if be32(b, 0) != jbdMagic || kind != jbdSuperV1 && kind != jbdSuperV2 || int64(be32(b, 12)) != j.f.block {
		return false, nil
	}

	j.end, j.first = uint64(be32(b, 16)), uint64(be32(b, 20))
	j.sequence, j.start = be32(b, 24), uint64(be32(b, 28))
	if kind == jbdSuperV2 {
		j.compat, j.incompat, j.seed = be32(b, 36), be32(b, 40), crc32c.Sum(b[48:64])
	}

	j.empty = j.start == 0
	ok := j.start >= j.first && j.start < j.end && j.first > 0 && j.end*uint64(j.f.block) <= maxJournalBytes
	return ok, nil
}

// scan follows the ring from the oldest transaction to the first block that is invalid or out of
// sequence.
func (j *journal) scan() error {
	at, t := j.start, newTransaction(j.sequence)
	torn := false // an earlier transaction looks unfinished, which only the last one can be
	for left := int64(j.end - j.first); left > 0; {
		b, err := j.read(at)
		if err != nil {
			return err
		}
		if b == nil || be32(b, 0) != jbdMagic || be32(b, 8) != t.sequence {
			return nil
		}

		blocks := uint64(1)
		switch be32(b, 4) {
		case jbdDescriptor:
			n, err := j.descriptor(t, b, j.after(at, 1))
			if err != nil {
				return err
			}
			blocks += n
		case jbdRevoke:
			t.invalid = t.invalid || !j.tailMatches(b)
			t.revokes = j.revokes(b, t.revokes)
		case jbdCommit:
			switch committed := j.commitMatches(t, b); {
			case torn, committed && t.invalid && !j.async():
				j.damaged = true
				return nil
			case !committed || t.invalid:
				torn = true
			default:
				j.commit(t)
			}
			t = newTransaction(t.sequence + 1)
		default:
			return nil
		}

		at, left = j.after(at, blocks), left-int64(blocks)
	}

	return nil
}

// descriptor adds the data blocks that follow a descriptor block to t, and returns their number.
// data is the first of them.
func (j *journal) descriptor(t *transaction, b []byte, data uint64) (n uint64, err error) {
	j.checkDescriptor(t, b)
	if j.hasBlockSums() {
		b = b[:len(b)-4] // the tail holds a checksum
	}

	for at, last := 12, false; !last && at+j.tagBytes() <= len(b); n++ {
		tag := j.tag(b[at:])
		off, ok := j.offset(j.after(data, n))
		if ok && tag.block < uint64(j.f.size/j.f.block) {
			t.blocks[tag.block] = journaled{off: off, sequence: t.sequence, escaped: tag.flags&tagEscaped != 0}
		} else {
			t.invalid = true
		}

		if err := j.checkData(t, j.after(data, n), tag.sum); err != nil {
			return 0, err
		}
		if at += j.tagBytes(); tag.flags&tagSameID == 0 {
			at += 16
		}

		last = tag.flags&tagLast != 0
	}

	return n, nil
}

// blockTag describes one data block of a transaction.
type blockTag struct {
	block      uint64 // the file system block that it replaces
	flags, sum uint32
}

func (j *journal) tag(b []byte) blockTag {
	tag := blockTag{block: uint64(be32(b, 0)), flags: be32(b, 4) & 0xffff, sum: be32(b, 4) >> 16}
	if j.incompat&jbdIncompatCsumV3 != 0 {
		tag.sum = be32(b, 12)
	}
	if j.incompat&jbdIncompat64Bit != 0 {
		tag.block |= uint64(be32(b, 8)) << 32
	}
	return tag
}

func (j *journal) tagBytes() int {
	if j.incompat&jbdIncompatCsumV3 != 0 {
		return 16
	}
	size := 8
	if j.incompat&jbdIncompatCsumV2 != 0 {
		size += 2
	}
	if j.incompat&jbdIncompat64Bit != 0 {
		size += 4
	}
	return size
}

func (j *journal) revokes(b []byte, to []uint64) []uint64 {
	size, end := 4, min(int(be32(b, 12)), len(b))
	if j.incompat&jbdIncompat64Bit != 0 {
		size = 8
	}

	for at := 16; at+size <= end; at += size {
		if size == 8 {
			to = append(to, binary.BigEndian.Uint64(b[at:]))
		} else {
			to = append(to, uint64(be32(b, at)))
		}
	}

	return to
}

// commit applies a transaction to j.newest. A revoke record cancels the copies of a block from this
// transaction and earlier ones; a later transaction may log the block again.
func (j *journal) commit(t *transaction) {
	maps.Copy(j.newest, t.blocks)
	for _, block := range t.revokes {
		if p, ok := j.newest[block]; ok && int32(p.sequence-t.sequence) <= 0 {
			delete(j.newest, block)
		}
	}
}

func (j *journal) after(at, n uint64) uint64 {
	return j.first + (at-j.first+n)%(j.end-j.first)
}

// offset returns the file system offset of journal block n.
func (j *journal) offset(n uint64) (int64, bool) {
	at := int64(n) * j.f.block
	i, found := slices.BinarySearchFunc(j.runs, at, func(r fs.Run, at int64) int {
		switch {
		case r.File+r.Len <= at:
			return -1
		case r.File > at:
			return 1
		}
		return 0
	})
	if !found {
		return 0, false
	}
	return j.runs[i].Off + at - j.runs[i].File, true
}

// read returns block n of the journal, nil if it is out of bounds.
func (j *journal) read(n uint64) ([]byte, error) {
	off, ok := j.offset(n)
	if !ok {
		return nil, nil
	}
	b := make([]byte, j.f.block)
	if err := j.f.r.ReadAt(b, off); err != nil {
		return nil, fmt.Errorf("ext4 journal block %d: %w", n, err)
	}
	return b, nil
}

func be32(b []byte, at int) uint32 { return binary.BigEndian.Uint32(b[at:]) }
