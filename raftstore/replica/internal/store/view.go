package store

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/target"
)

// View reads one volume at one point. It does not notice if the point is forgotten, so the caller
// must pin the point or check it afterwards. It is safe for concurrent use.
type View struct {
	s      *Store
	volume uint32
	number uint64
	size   int64 // size of the volume at the point, in bytes
	scheme leaf.Scheme

	standby volumeOf // the volume whose standby disks are read; zero if only the store is read
	copies  volumeOf // the volume whose other copies stand in for damaged blocks; zero if damage is an error
	keeps   bool     // index readers are kept between calls

	replicas disk.Copy // reads the point from the other replicas; nil if they are not asked
	ingests  bool      // the content only becomes part of a new point
}

// View returns the content of the volume v at p, or nil if p lacks the volume.
func (s *Store) View(p *Point, v ident.VolumeID) *View {
	rec, state := p.Find(v), p.State(v)
	if rec == nil || state == nil {
		return nil
	}
	return &View{s: s, volume: rec.Number, number: p.Number, size: rec.Size, scheme: state.Scheme}
}

// ReadAt is View.ReadAt for a volume at the point with the given number, whose record may be gone.
func (s *Store) ReadAt(v *index.Volume, number uint64, p []byte, off int64) error {
	return (&View{s: s, volume: v.Number, number: number, size: v.Size}).ReadAt(p, off)
}

// WithStandby returns a View that reads each block with a keyed leaf from a standby disk of the
// volume v in the group g if the disk has it, and from the store otherwise. That saves decompressing
// a frame. Such a View does not notice damage to the blocks in the store.
func (w View) WithStandby(g ident.GroupID, v ident.VolumeID) *View {
	w.standby = volumeOf{g, v}
	return w.WithSalvage(g, v)
}

// ForManyCalls returns a View that keeps its index readers open between calls.
func (w View) ForManyCalls() *View {
	w.keeps = true
	return &w
}

// withReader calls f with an index reader, which is a new one unless mayReuse is set.
func (w *View) withReader(mayReuse bool, f func(*index.Reader) error) (err error) {
	var r *index.Reader
	var round uint64
	if mayReuse = mayReuse && w.keeps; mayReuse {
		r, round = w.s.readers.take(w)
	}

	if r == nil {
		if r, err = w.s.Index.NewReader(); err != nil {
			return err
		}
	}

	if err := f(r); err != nil || !mayReuse {
		return errors.Join(err, r.Close())
	}
	return w.s.readers.put(w, r, round)
}

// Size returns the size of the volume at the point, in bytes.
func (w *View) Size() int64 { return w.size }

// Scheme returns the scheme of the leaves in the index.
func (w *View) Scheme() leaf.Scheme { return w.scheme }

// Volume returns the number of the volume in the index.
func (w *View) Volume() uint32 { return w.volume }

// ReadAt fills p with the content at off. Bytes beyond the end of the volume read as zeroes. It
// reports damage as a *target.MediumError.
func (w *View) ReadAt(p []byte, off int64) error {
	if off < 0 {
		return fmt.Errorf("%w: offset %d", target.ErrOutOfRange, off)
	}

	if off >= w.size {
		clear(p)
		return nil
	}

	if rest := w.size - off; int64(len(p)) > rest {
		clear(p[rest:])
		p = p[:rest]
	}

	if w.keeps {
		n, err := w.read(p, off, readOptions{reuse: true})
		if err == nil {
			return nil
		}
		p, off = p[n:], off+int64(n) // the blocks may have been moved or repaired since the reader was opened
	}

	for try := 0; ; {
		n, err := w.read(p, off, readOptions{})
		if n > 0 {
			try = 0
		}

		if try++; !errors.Is(err, storepack.ErrNotFound) || try == lookupsMax {
			if w.s.NoteDamage(err); IsIndexDamage(err) { // another replica may be able to answer
				err = ReadError(off+int64(n), int64(len(p)-n), err)
			}
			salvaged := w.salvage(p[n:], off+int64(n), err)
			if salvaged == 0 {
				return err
			}
			n, try = n+salvaged, 0
		}

		p, off = p[n:], off+int64(n)
	}
}

// lookupsMax is the number of lookups after which a missing store pack counts as lost. A pack can
// be compacted and deleted between a lookup and the read.
const lookupsMax = 4

// ReadLocal is like ReadAt for a range within the volume, but makes one attempt and never waits for
// the bucket. After an error, the caller must use ReadAt.
func (w *View) ReadLocal(p []byte, off int64) error {
	_, err := w.read(p, off, readOptions{reuse: true, local: true})
	return err
}

type readOptions struct {
	reuse bool // a kept index reader may be used
	local bool // blocks that are only in the bucket yield errInBucket
}

var errInBucket = errors.New("the block is in the bucket")

// read fills p, and returns the number of bytes read before an error.
func (w *View) read(p []byte, off int64, opt readOptions) (done int, err error) {
	err = w.withReader(opt.reuse, func(r *index.Reader) error {
		for done < len(p) {
			n := min(len(p)-done, index.SlotBytes-int(off%index.SlotBytes))
			if err := w.readInSlot(r, p[done:done+n], off, opt.local); err != nil {
				return err
			}
			done, off = done+n, off+int64(n)
		}
		return nil
	})
	return done, err
}

// readInSlot fills p, which lies within one slot, from a standby disk as far as possible, and the
// rest from the store.
func (w *View) readInSlot(r *index.Reader, p []byte, off int64, local bool) error {
	var s index.Slot
	slot, at := uint64(off/index.SlotBytes), int(off%index.SlotBytes)
	written, err := r.Lookup(w.volume, slot, w.number, &s)
	if err != nil {
		return err
	}

	if written == 0 {
		clear(p)
		return nil
	}

	want, good := blocksOf(at, len(p)), uint16(0)
	if part := w.onStandby(r, slot, &s, written, want); part.disk != nil {
		good = w.peekSlot(&s, part, p, off)
	}

	for i := want.first; i < want.end; i++ {
		from := max(i*leaf.BlockSize, at)
		for ; i < want.end && good&(1<<i) == 0; i++ {
			if local && storepack.IsShared(s[i].Loc.Pack) {
				return errInBucket
			}
		}
		if to := min(i*leaf.BlockSize, at+len(p)); from < to {
			if err := w.s.ReadSlot(&s, p[from-at:to-at], from, off+int64(from-at)); err != nil {
				return err
			}
		}
	}

	return nil
}

// Prefetch hints that the n bytes at off will be read. It ignores errors, which the read will
// report.
func (w *View) Prefetch(off, n int64) {
	_ = w.withReader(true, func(r *index.Reader) error {
		r.KeepRecent() // the read looks the same slots up

		var s index.Slot
		for end := off + n; off < end; off += n {
			slot, at := uint64(off/index.SlotBytes), off%index.SlotBytes
			n = min(end-off, index.SlotBytes-at)
			written, err := r.Lookup(w.volume, slot, w.number, &s)
			if err != nil {
				return err
			}

			want := blocksOf(int(at), int(n))
			part := w.onStandby(r, slot, &s, written, want)
			if part.disk != nil {
				part.disk.Prefetch(off-at+int64(part.first)*leaf.BlockSize, int64(part.end-part.first)*leaf.BlockSize)
			}

			for i := want.first; i < want.end; i++ {
				if k := &s[i]; !k.IsZero() && (i < part.first || i >= part.end) {
					w.s.PackStore.Prefetch(k.Loc.Ref, int(k.Loc.Block))
					if k.IsDelta() {
						w.s.PackStore.Prefetch(k.Base.Ref, int(k.Base.Block))
					}
				}
			}
		}

		return nil
	})
}

// ReadSlot fills p with the bytes of a slot, starting at offset at within the slot. off is the
// corresponding offset in the volume, for error messages.
func (s *Store) ReadSlot(slot *index.Slot, p []byte, at int, off int64) error {
	r := slotReader{s: s}
	for len(p) > 0 {
		k := &slot[at/leaf.BlockSize]
		in := at % leaf.BlockSize
		n := min(len(p), leaf.BlockSize-in)
		if k.IsZero() {
			clear(p[:n])
		} else if whole := s.readRun(slot, p, at, k.IsDelta() || r.holds(k.Loc.Ref)); whole > 0 {
			n = whole
		} else if err := r.read(k, p[:n], in); err != nil {
			return ReadError(off, int64(n), err)
		}
		p, at, off = p[n:], at+n, off+int64(n)
	}

	return nil
}

// readRun reads whole blocks that are consecutive in one frame directly into p, and returns the
// number of bytes. It returns 0 if the caller must read the frame, or already has it (framed).
func (s *Store) readRun(slot *index.Slot, p []byte, at int, framed bool) int {
	if framed || at%leaf.BlockSize != 0 {
		return 0
	}

	blocks := slot[at/leaf.BlockSize:]
	var leaves [index.SlotBlocks]leaf.Leaf
	n := 0
	for n < len(blocks) && (n+1)*leaf.BlockSize <= len(p) && blocks[n].Loc.Ref == blocks[0].Loc.Ref &&
		int(blocks[n].Loc.Block) == int(blocks[0].Loc.Block)+n && !blocks[n].IsZero() {
		leaves[n] = blocks[n].Leaf
		n++
	}

	loc := blocks[0].Loc
	if n > 0 && s.PackStore.ReadBlocks(loc.Ref, int(loc.Block), leaves[:n], p) ||
		n == storepack.FrameBlocksMax && s.PackStore.ReadWhole(loc.Ref, leaves[:n], p) {
		return n * leaf.BlockSize
	}

	return 0
}

// Blocks sets out[i] to the entry of block first+i.
func (w *View) Blocks(first uint64, out []index.Block) error {
	return w.EachSlot(first, uint64(len(out)), func(blocks []index.Block) { out = out[copy(out, blocks):] })
}

// EachSlot is Slots with the View's own reader.
func (w *View) EachSlot(first, n uint64, f func([]index.Block)) error {
	return w.withReader(true, func(r *index.Reader) error { return w.Slots(r, first, n, f) })
}

// Slots calls f with the entries of n blocks starting at first, one slot at a time.
func (w *View) Slots(r *index.Reader, first, n uint64, f func([]index.Block)) error {
	var s index.Slot
	for n > 0 {
		if _, err := r.Lookup(w.volume, first/index.SlotBlocks, w.number, &s); err != nil {
			return err
		}
		at := first % index.SlotBlocks
		count := min(n, index.SlotBlocks-at)
		f(s[at : at+count])
		first, n = first+count, n-count
	}
	return nil
}

// Extents describes [off, off+n) as data and holes. The range must lie within the volume.
func (w *View) Extents(off, n int64) ([]target.Extent, error) {
	r, err := w.s.Index.NewReader()
	if err != nil {
		return nil, err
	}

	b := extentBuilder{off: off, end: off + n}
	var s index.Slot
	slot, ok, err := r.Next(w.volume, uint64(off/index.SlotBytes), w.number, &s)
	for ; ok && err == nil && int64(slot)*index.SlotBytes < b.end; slot, ok, err = r.Next(w.volume, slot+1, w.number, &s) {
		for i := range s {
			if !s[i].IsZero() {
				b.data(int64(slot)*index.SlotBytes+int64(i)*leaf.BlockSize, leaf.BlockSize)
			}
		}
	}

	if err := errors.Join(err, r.Close()); err != nil {
		return nil, err
	}
	return b.finish(), nil
}

// extentBuilder turns ranges of data, in address order, into extents that cover [off, end).
type extentBuilder struct {
	off, end int64 // list covers the range up to off
	list     []target.Extent
}

func (b *extentBuilder) data(off, n int64) {
	end := min(off+n, b.end)
	off = max(off, b.off)
	if off >= end {
		return
	}
	b.put(off, target.Hole)
	b.put(end, target.Data)
}

// put extends the list up to end with the given kind.
func (b *extentBuilder) put(end int64, kind target.ExtentKind) {
	if end <= b.off {
		return
	}
	if last := len(b.list) - 1; last >= 0 && b.list[last].Kind == kind {
		b.list[last].Len += end - b.off
	} else {
		b.list = append(b.list, target.Extent{Off: b.off, Len: end - b.off, Kind: kind})
	}
	b.off = end
}

func (b *extentBuilder) finish() []target.Extent {
	b.put(b.end, target.Hole)
	return b.list
}

// runs calls f with runs of blocks outside of which the volume is zero.
func (w *View) runs(f func(first, count uint64) error) error {
	r, err := w.s.Index.NewReader()
	if err != nil {
		return err
	}

	var s index.Slot
	slot, ok, err := r.Next(w.volume, 0, w.number, &s)
	for ; ok && err == nil; slot, ok, err = r.Next(w.volume, slot+1, w.number, &s) {
		if s.Mask() != 0 {
			err = f(slot*index.SlotBlocks, index.SlotBlocks)
		}
		if err != nil {
			break
		}
	}

	return errors.Join(err, r.Close())
}

// BlockCount returns the number of blocks in a volume of size bytes, including a short last block.
func BlockCount(size int64) uint64 {
	return uint64((size + leaf.BlockSize - 1) / leaf.BlockSize)
}
