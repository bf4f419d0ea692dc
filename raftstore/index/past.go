package index

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/bits"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// ErrLocal means that a point needs a block that is only in a local store pack, and not yet in the
// bucket.
var ErrLocal = errors.New("a block of the point is not in the bucket yet")

// pointVersionReferences replaces the version of the point records in a manifest whose entries may
// share blocks, so that older builds refuse the manifest.
const pointVersionReferences = 2

// WriteManifest writes a group's "past": the history of its points up to number upTo, for a bucket
// that holds their blocks. The output has the point records and each block's location. Leaves and
// classes are in the objects' catalogues instead. WriteManifest returns the numbers of the
// referenced objects, with storepack.Shared set.
//
// A point that is forgotten during the call may be incomplete in the output. If a block is not in
// the bucket, WriteManifest returns ErrLocal, possibly after writing partial output, unless isLost
// reports that it can never be uploaded.
func (d *DB) WriteManifest(w io.Writer, g ident.GroupID, upTo uint64, isLost func(*Block) bool) (*roaring64.Bitmap, error) {
	p := &pastWriter{w: bufio.NewWriterSize(w, 64<<10), objects: roaring64.New(), upTo: upTo, isLost: isLost}
	volumes, references := map[uint32]bool{}, d.HasReferences()
	err := d.scan(pointKey(g, 0)[:17], func(_, v []byte) error {
		rec, err := DecodePoint(v)
		if err != nil || rec.Forgetting || rec.Number > upTo {
			return err
		}

		for _, v := range rec.Volumes {
			volumes[v.Number] = true
		}

		if references {
			v = append([]byte{pointVersionReferences}, v[1:]...)
		}

		p.uvarint(uint64(len(v)))
		return p.bytes(v)
	})

	p.uvarint(0)
	for _, no := range slices.Sorted(maps.Keys(volumes)) {
		if err == nil {
			err = p.volume(d, no)
		}
	}

	p.uvarint(0)
	_ = p.bytes(p.lost) // Flush reports the error
	if err == nil && references != d.HasReferences() {
		err = fmt.Errorf("%w: blocks have moved meanwhile", ErrLocal)
	}
	if err == nil {
		err = p.w.Flush()
	}
	if err != nil {
		return nil, fmt.Errorf("manifest of group %s: %w", g, err)
	}
	return p.objects, nil
}

// pastWriter encodes a past. The point records come first, then each volume's number and its
// entries, by slot and newest first. Numbers are delta-encoded where that makes them smaller.
type pastWriter struct {
	w       *bufio.Writer // keeps its first error until Flush
	objects *roaring64.Bitmap
	upTo    uint64
	buf     []byte
	isLost  func(*Block) bool
	lost    []byte // the list of lost blocks, which follows the volumes

	slot, number uint64
	last         Loc
}

func (p *pastWriter) bytes(b []byte) error {
	_, err := p.w.Write(b)
	return err
}

func (p *pastWriter) uvarint(v uint64) {
	_ = p.bytes(binary.AppendUvarint(p.buf[:0], v)) // Flush reports the error
}

func (p *pastWriter) volume(d *DB, no uint32) (err error) {
	p.uvarint(uint64(no))
	p.slot, p.number = 0, 0
	each := d.Each(no, 0, func(slot, number uint64, s *Slot) bool {
		if number <= p.upTo {
			p.extractLost(no, slot, number, s)
			err = p.entry(slot, number, s)
		}
		return err == nil
	})
	p.uvarint(0)
	return errors.Join(err, each)
}

// entry writes the slot's delta plus one, the point number's delta, a mask of the nonzero blocks,
// and then the runs of those blocks that are consecutive in a frame. A run consists of its length
// minus one, the position of its first block in the frame, the object, and the frame's offset.
func (p *pastWriter) entry(slot, number uint64, s *Slot) error {
	b := binary.AppendUvarint(p.buf[:0], slot-p.slot+1)
	b = binary.AppendVarint(b, int64(number-p.number))
	p.slot, p.number = slot, number

	mask := s.Mask()
	b = binary.LittleEndian.AppendUint16(b, mask)
	for mask != 0 {
		first := s[bits.TrailingZeros16(mask)].Loc
		if !storepack.IsShared(first.Pack) {
			return fmt.Errorf("%w: point %d, slot %d, store pack %d", ErrLocal, number, slot, first.Pack)
		}

		n := 0
		for ; mask != 0; mask &= mask - 1 {
			at := s[bits.TrailingZeros16(mask)].Loc
			if at.Ref != first.Ref || int(at.Block) != int(first.Block)+n {
				break
			}
			n++
		}

		b = append(b, byte(n-1)|first.Block<<4)
		b = binary.AppendVarint(b, int64(first.Pack)-int64(p.last.Pack))
		b = binary.AppendVarint(b, int64(first.At)-int64(p.last.At))
		p.last = first
		p.objects.Add(uint64(first.Pack))
	}

	p.buf = b
	return p.bytes(b)
}

// pastRun is a run of a slot's blocks that are consecutive in a frame. The frame's length is
// unknown.
type pastRun struct {
	blocks uint16 // mask of the blocks in the slot
	at     Loc    // location of the first block
}

// pastReader reads what WriteManifest wrote.
type pastReader struct {
	in interface {
		io.Reader
		io.ByteReader
	}
	last Loc
	runs []pastRun

	references bool // a record had pointVersionReferences
}

// points calls f with each point record. It must be called before entries.
func (p *pastReader) points(f func(*Point) error) error {
	for {
		n, err := binary.ReadUvarint(p.in)
		if err != nil || n > CommitBytesMax+1<<20 {
			return fmt.Errorf("%w: manifest record of %d bytes: %w", ErrDamaged, n, errors.Join(err))
		}
		if n == 0 {
			return nil
		}

		var b bytes.Buffer // grows as bytes arrive, so that a corrupt length cannot exhaust memory
		if _, err := io.CopyN(&b, p.in, int64(n)); err != nil {
			return fmt.Errorf("%w: reading a manifest record: %w", ErrDamaged, err)
		}
		if b.Bytes()[0] == pointVersionReferences {
			b.Bytes()[0], p.references = pointVersion, true
		}

		rec, err := DecodePoint(b.Bytes())
		if err == nil {
			err = f(rec)
		}
		if err != nil {
			return err
		}
	}
}

// entries calls f with the entries of all volumes. runs are valid during the call.
func (p *pastReader) entries(f func(volume uint32, slot, number uint64, runs []pastRun) error) error {
	for {
		volume, err := p.uint32()
		if err != nil || volume == 0 {
			return err
		}

		slot, number := uint64(0), uint64(0)
		for {
			gap, err := binary.ReadUvarint(p.in)
			if err != nil {
				return fmt.Errorf("%w: manifest entries of volume %d: %w", ErrDamaged, volume, err)
			}
			if gap == 0 {
				break
			}

			slot += gap - 1
			d, err := binary.ReadVarint(p.in)
			number += uint64(d)

			if err == nil {
				err = p.slot()
			}
			if err != nil {
				return fmt.Errorf("%w: manifest entry of volume %d, slot %d: %w", ErrDamaged, volume, slot, err)
			}
			if err := f(volume, slot, number, p.runs); err != nil {
				return err
			}
		}
	}
}

func (p *pastReader) uint32() (uint32, error) {
	v, err := binary.ReadUvarint(p.in)
	if err != nil || v > 1<<32-1 {
		return 0, fmt.Errorf("%w: invalid number %d in a manifest: %w", ErrDamaged, v, errors.Join(err))
	}
	return uint32(v), nil
}

func (p *pastReader) slot() error {
	var m [2]byte
	if _, err := io.ReadFull(p.in, m[:]); err != nil {
		return err
	}

	p.runs = p.runs[:0]

	for mask := binary.LittleEndian.Uint16(m[:]); mask != 0; {
		head, err := p.in.ReadByte()
		if err != nil {
			return err
		}

		n, first := int(head&15)+1, head>>4
		object, err := binary.ReadVarint(p.in)
		if err != nil {
			return err
		}

		at, err := binary.ReadVarint(p.in)
		if err != nil {
			return err
		}

		run := pastRun{at: Loc{Ref: storepack.Ref{Pack: uint32(int64(p.last.Pack) + object), At: uint32(int64(p.last.At) + at)}, Block: first}}
		if n > bits.OnesCount16(mask) || int(first)+n > storepack.FrameBlocksMax || !storepack.IsShared(run.at.Pack) {
			return fmt.Errorf("%d blocks from %d of a frame of pack %d, mask %04x", n, first, run.at.Pack, mask)
		}

		for ; n > 0; n-- {
			run.blocks |= mask & -mask
			mask &= mask - 1
		}

		p.last = run.at
		p.runs = append(p.runs, run)
	}

	return nil
}
