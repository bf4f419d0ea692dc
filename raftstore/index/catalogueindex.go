package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/bits"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/diskspace"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// CatalogueIndex is a temporary index of the catalogues of objects, sorted by slot. A node that is
// copying a group uses it to find the blocks that are already in the bucket. It has its own
// directory, uses bounded memory, and is removed by Close. It is not safe for concurrent use.
type CatalogueIndex struct {
	fs      vfs.FS
	room    *diskspace.FS // wraps fs for the database; stops all writes once the disk is full
	dir     string
	reserve int64
	db      database
	batch   writeBatch
	volumes map[ident.VolumeID]uint32
	it      iterator // nil while entries are being added
}

// bookKeyBytes is the size of a key: volume (4), slot (8), complement of the object's number (4),
// frame offset (4), mask of the blocks (2), position of the first one (1), number of the point that
// wrote them (8).
const bookKeyBytes = 31

// bookBatchBytes is the size at which a batch is committed.
const bookBatchBytes = 1 << 20

// OpenCatalogueIndex creates an empty CatalogueIndex in dir, removing anything that is already
// there. The CatalogueIndex leaves reserve bytes of the disk free. OpenCatalogueIndex returns
// storepack.ErrFull if the disk is full.
func OpenCatalogueIndex(fs vfs.FS, dir string, reserve int64, log *slog.Logger) (*CatalogueIndex, error) {
	if err := fs.RemoveAll(dir); err != nil {
		return nil, fmt.Errorf("temporary index of bucket objects: %w", err)
	}

	spare, err := diskspace.NewSpare(fs, "", 0)
	if err != nil {
		return nil, fmt.Errorf("temporary index of bucket objects: %w", err)
	}

	b := &CatalogueIndex{
		fs:      fs,
		room:    diskspace.NewFS(fs, spare, nil),
		dir:     dir,
		reserve: reserve,
		volumes: map[ident.VolumeID]uint32{},
	}

	damaged := func(i pebble.DataCorruptionInfo) {
		log.Debug("the temporary index of bucket objects is damaged", "file", i.Path, "err", i.Details)
	}

	db, err := pebble.Open(dir, &pebble.Options{
		FS:                 b.room,
		DisableWAL:         true,
		MemTableSize:       8 << 20,
		FormatMajorVersion: pebbleFormat,
		Logger:             quietLogger{log},
		EventListener:      &pebble.EventListener{DataCorruption: damaged},
	})

	b.db = pebbleDB{db}
	if err != nil {
		err = fmt.Errorf("temporary index of bucket objects: %w", err)
		return nil, errors.Join(err, b.checkNotLost(), fs.RemoveAll(dir))
	}

	b.batch = b.db.NewBatch()
	return b, nil
}

// Lost reports whether a write failed because the disk was full. After that, only Close may be
// called.
func (b *CatalogueIndex) Lost() bool { return b.room.Frozen() }

func (b *CatalogueIndex) checkNotLost() error {
	if b.Lost() {
		return fmt.Errorf("temporary index of bucket objects: %w", storepack.ErrFull)
	}
	return nil
}

// space returns storepack.ErrFull if less than the reserve is free. If the file system cannot
// report its usage, a full disk is detected only when a write fails.
func (b *CatalogueIndex) space() error {
	u, err := b.fs.GetDiskUsage(b.fs.PathDir(b.dir))
	if err != nil || u.TotalBytes == 0 || int64(min(u.AvailBytes, 1<<62)) >= b.reserve {
		return b.checkNotLost()
	}
	return fmt.Errorf("temporary index of bucket objects: %w: %d bytes are free, and %d must stay free", storepack.ErrFull, u.AvailBytes, b.reserve)
}

// Add adds the nonzero blocks listed in the catalogue of object no. It returns storepack.ErrFull if
// the disk is full.
func (b *CatalogueIndex) Add(no uint32, c *storepack.Catalogue) error {
	if err := b.closeIter(); err != nil {
		return err
	}

	for _, r := range c.Contents(no) {
		volume := b.number(c.Volumes[r.Head.Volume])
		for _, run := range r.Runs() {
			key := append(binary.BigEndian.AppendUint16(bookKey(volume, run.Slot, r.Ref.Pack, r.Ref.At), run.Data), run.First)
			key = binary.BigEndian.AppendUint64(key, r.Head.Point)
			if err := b.batch.Set(key, bookValue(r.Ref.Len, run), nil); err != nil {
				return fmt.Errorf("temporary index of bucket objects: %w", err)
			}
		}
	}

	if b.batch.Len() < bookBatchBytes {
		return nil
	}
	return b.flush()
}

func (b *CatalogueIndex) number(v ident.VolumeID) uint32 {
	n, known := b.volumes[v]
	if !known {
		n = uint32(len(b.volumes))
		b.volumes[v] = n
	}
	return n
}

func bookKey(volume uint32, slot uint64, no, at uint32) []byte {
	k := binary.BigEndian.AppendUint32(make([]byte, 0, bookKeyBytes), volume)
	k = binary.BigEndian.AppendUint64(k, slot)
	k = binary.BigEndian.AppendUint32(k, ^no)
	return binary.BigEndian.AppendUint32(k, at)
}

// bookValue encodes the frame's length (4), the mask of the slot's blocks in the frame (2), the
// position of the first of them (1), and the class (1) and leaf (8) of each.
func bookValue(frameLen uint32, run storepack.Run) []byte {
	v := binary.LittleEndian.AppendUint32(nil, frameLen)
	v = binary.LittleEndian.AppendUint16(v, run.Data)
	return appendHeads(append(v, run.First), run.Blocks)
}

func (b *CatalogueIndex) flush() error {
	err := errors.Join(b.batch.Commit(pebble.NoSync), b.batch.Close())
	b.batch = b.db.NewBatch()
	if err != nil {
		return errors.Join(fmt.Errorf("temporary index of bucket objects: %w", err), b.checkNotLost())
	}
	return b.space()
}

// Find looks up the blocks of a slot that have the leaves in want, skipping leaves that are 0. If
// several usable objects have a block, the one with the highest number wins. Blocks that are not
// found are zero in the result. Find returns storepack.ErrFull if the CatalogueIndex is Lost.
func (b *CatalogueIndex) Find(v ident.VolumeID, slot uint64, want *[SlotBlocks]leaf.Leaf, usable func(no uint32, point uint64) bool) (Slot, error) {
	out, err := b.find(v, slot, want, usable)
	return out, errors.Join(err, b.checkNotLost())
}

func (b *CatalogueIndex) find(v ident.VolumeID, slot uint64, want *[SlotBlocks]leaf.Leaf, usable func(no uint32, point uint64) bool) (out Slot, err error) {
	volume, known := b.volumes[v]
	if !known {
		return out, nil
	}

	if b.it == nil {
		if err := b.flush(); err != nil {
			return out, err
		}
		if b.it, err = b.db.NewIter(nil, nil); err != nil {
			return out, fmt.Errorf("temporary index of bucket objects: %w", err)
		}
	}

	from := bookKey(volume, slot, ^uint32(0), 0)
	for ok := b.it.SeekGE(from); ok; ok = b.it.Next() {
		k := b.it.Key()
		if len(k) != bookKeyBytes || string(k[:12]) != string(from[:12]) {
			break
		}
		value, err := b.it.ValueAndErr()
		if err != nil {
			return out, fmt.Errorf("temporary index of bucket objects: %w", err)
		}
		if err := fillFromFrame(k, value, want, usable, &out); err != nil {
			return out, err
		}
	}

	if err := b.it.Error(); err != nil {
		return out, fmt.Errorf("temporary index of bucket objects: %w", err)
	}
	return out, nil
}

// fillFromFrame fills in the wanted blocks of out that one frame provides.
func fillFromFrame(k, value []byte, want *[SlotBlocks]leaf.Leaf, usable func(no uint32, point uint64) bool, out *Slot) error {
	if len(value) < 7 {
		return fmt.Errorf("%w: temporary index of bucket objects: %d bytes for a slot", ErrDamaged, len(value))
	}

	no := ^binary.BigEndian.Uint32(k[12:])
	ref := storepack.Ref{Pack: no, At: binary.BigEndian.Uint32(k[16:]), Len: binary.LittleEndian.Uint32(value)}
	mask, block, heads := binary.LittleEndian.Uint16(value[4:]), value[6], value[7:]
	if len(heads) != 9*bits.OnesCount16(mask) {
		return fmt.Errorf("%w: temporary index of bucket objects: %d bytes for mask %04x", ErrDamaged, len(heads), mask)
	}

	for ; mask != 0; mask &= mask - 1 {
		i := bits.TrailingZeros16(mask)
		l := leaf.Leaf(binary.LittleEndian.Uint64(heads[1:]))
		if l != 0 && l == want[i] && out[i].IsZero() && usable(no, binary.BigEndian.Uint64(k[bookKeyBytes-8:])) {
			out[i] = Block{Leaf: l, Class: classify.Class(heads[0]), Loc: Loc{Ref: ref, Block: block}}
		}
		block, heads = block+1, heads[9:]
	}

	return nil
}

func (b *CatalogueIndex) closeIter() error {
	if b.it == nil {
		return nil
	}
	err := b.it.Close()
	b.it = nil
	return err
}

// Close closes the CatalogueIndex and removes its directory.
func (b *CatalogueIndex) Close() error {
	err := errors.Join(b.closeIter(), b.batch.Close(), b.db.Close())
	if b.Lost() {
		err = nil // the errors concern data that is discarded anyway
	}
	return errors.Join(err, b.fs.RemoveAll(b.dir))
}
