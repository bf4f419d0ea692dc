package point

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Reader reads a recovery point. It need not be closed. If the point is forgotten while in use, the
// Reader returns store.ErrNotIngested from then on, and never wrong content. It is safe for
// concurrent use.
type Reader struct {
	s      *store.Store
	groups *group.Table
	g      *group.Group
	stored *store.Point

	forgets atomic.Uint64 // the group's ForgetCount when the point was last seen in the index
}

// Open returns a reader of the point p, or ErrNotIngested.
func Open(s *store.Store, t *group.Table, p ident.Point) (*Reader, error) {
	g, err := t.Get(p.Group)
	if err != nil {
		return nil, err
	}

	forgets := g.ForgetCount()

	newest := g.Newest()
	if newest == nil || newest.Point.Point != p {
		rec, err := s.Index.Points.Lookup(p)
		if err != nil {
			return nil, store.MapNoPoint(err)
		}
		if newest, err = store.NewPoint(rec); err != nil {
			return nil, err
		}
	}

	q := &Reader{s: s, groups: t, g: g, stored: newest}
	q.forgets.Store(forgets)
	return q, q.check()
}

// check is called after a read, and returns store.ErrNotIngested if the point has been forgotten.
// Forgetting first hides the point, then increments the group's ForgetCount, and then removes the
// entries. A read that has met a removed entry therefore finds the count changed and the point
// hidden.
func (p *Reader) check() error {
	now := p.g.ForgetCount()
	if now == p.forgets.Load() {
		return nil
	}
	if _, err := p.s.Index.Points.Point(p.stored.Group, p.stored.Number); err != nil {
		return store.MapNoPoint(err)
	}
	p.forgets.Store(now)
	return nil
}

// Identity returns the point's identity.
func (p *Reader) Identity() ident.Point { return p.stored.Point.Point }

// Number returns the point's number in its group.
func (p *Reader) Number() uint64 { return p.stored.Number }

// Commit returns the commit that created the point. The caller must not modify it.
func (p *Reader) Commit() *chain.Commit { return p.stored.Decoded }

// Volumes returns every volume of the point with its size and state hash. The caller must not
// modify the result.
func (p *Reader) Volumes() []chain.VolumeState { return p.stored.Decoded.Volumes }

func (p *Reader) view(v ident.VolumeID) (*store.View, error) {
	w := p.s.View(p.stored, v)
	if w == nil {
		return nil, fmt.Errorf("%w: %s, point %v", store.ErrNoVolume, v, p.stored.Point.Point)
	}
	return w, nil
}

// in returns the view of a volume, after checking that the range lies within it.
func (p *Reader) in(v ident.VolumeID, off, n int64) (*store.View, error) {
	w, err := p.view(v)
	if err != nil {
		return nil, err
	}
	return w, target.CheckRange(off, n, w.Size())
}

// ReadAt fills b with the volume's content at off, from a standby disk where that has it. It
// reports damage as a *target.MediumError.
func (p *Reader) ReadAt(v ident.VolumeID, b []byte, off int64) error {
	w, err := p.in(v, off, int64(len(b)))
	if err != nil {
		return err
	}
	p.noteRead(int64(len(b)))
	return p.read(w.WithStandby(p.stored.Group, v), b, off)
}

// transferBytesMin is the size from which a read counts as part of a restore.
const transferBytesMin = 1 << 20

func (p *Reader) noteRead(n int64) {
	if n >= transferBytesMin {
		p.s.NoteTransfer()
	}
}

// Frames is store.View.Frames for a volume. After an error, the caller must discard the frames.
func (p *Reader) Frames(v ident.VolumeID, list ranges.Set, visit func(first, count int, typ uint8, body []byte)) error {
	if len(list) == 0 {
		return nil
	}

	w, err := p.in(v, (list[len(list)-1].End()-1)*leaf.BlockSize, 1)
	if err != nil {
		return err
	}

	p.noteRead(list.Len() * leaf.BlockSize)
	if err := w.Frames(list, visit); err != nil {
		return err
	}
	return p.check()
}

// ReadStored is like ReadAt, but reads only the store, so that damage there is found.
func (p *Reader) ReadStored(v ident.VolumeID, b []byte, off int64) error {
	w, err := p.in(v, off, int64(len(b)))
	if err != nil {
		return err
	}
	return p.read(w, b, off)
}

func (p *Reader) read(w *store.View, b []byte, off int64) error {
	if err := w.ReadAt(b, off); err != nil {
		return fmt.Errorf("read point %v: %w", p.stored.Point.Point, err)
	}
	return p.check()
}

// Leaves returns the leaves that count blocks of the volume, starting at first, have in the given
// scheme. Where the point has another scheme, it hashes the stored content, and reports damage as a
// *target.MediumError.
func (p *Reader) Leaves(
	ctx context.Context, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int,
) ([]leaf.Leaf, error) {
	w, err := p.withBlocks(v, first, count)
	if err != nil {
		return nil, err
	}

	leaves := make([]leaf.Leaf, count)
	if err := w.WithSalvage(p.stored.Group, v).Leaves(ctx, scheme, first, leaves); err != nil {
		return nil, fmt.Errorf("leaves of point %v: %w", p.Identity(), err)
	}
	return leaves, p.check()
}

// ReadableLeaves is like Leaves, but also reads the blocks, and inverts the leaf of each block
// whose frame is damaged or missing.
func (p *Reader) ReadableLeaves(
	ctx context.Context, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int,
) ([]leaf.Leaf, error) {
	w, err := p.withBlocks(v, first, count)
	if err != nil {
		return nil, err
	}

	blocks := make([]index.Block, count)
	if err := w.Blocks(first, blocks); err != nil {
		return nil, fmt.Errorf("leaves of point %v: %w", p.Identity(), err)
	}

	differs := scheme.Differs(w.Scheme())
	leaves := make([]leaf.Leaf, count)
	for i := range blocks {
		b := &blocks[i]
		if b.IsZero() {
			continue
		}

		number := int64(first) + int64(i)
		switch data, err := p.s.BlockData(b); {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil && differs.Contains(number):
			leaves[i] = scheme.Of(number, data)
		case err == nil:
			leaves[i] = b.Leaf
		case store.IsDamage(err):
			p.s.NoteDamage(err)
			leaves[i] = ^b.Leaf
		default:
			return nil, err
		}
	}

	return leaves, p.check()
}

// withBlocks returns the view of a volume, after checking that it has the blocks.
func (p *Reader) withBlocks(v ident.VolumeID, first uint64, count int) (*store.View, error) {
	w, err := p.view(v)
	if err != nil {
		return nil, err
	}
	if total := store.BlockCount(w.Size()); count < 0 || first > total || uint64(count) > total-first {
		return nil, fmt.Errorf("%w: blocks %d+%d of %d", target.ErrOutOfRange, first, count, total)
	}
	return w, nil
}

// Extents describes [off, off+n) of the volume as data and holes, in address order, covering the
// range exactly.
func (p *Reader) Extents(v ident.VolumeID, off, n int64) ([]target.Extent, error) {
	w, err := p.in(v, off, n)
	if err != nil {
		return nil, err
	}
	list, err := w.Extents(off, n)
	if err != nil {
		return nil, fmt.Errorf("extents of point %v: %w", p.stored.Point.Point, err)
	}
	return list, p.check()
}

// Device returns the volume as a read-only device.
func (p *Reader) Device(v ident.VolumeID) (target.Device, error) {
	c := p.stored.State(v)
	if c == nil {
		return nil, fmt.Errorf("%w: %s, point %v", store.ErrNoVolume, v, p.stored.Point.Point)
	}
	if c.Partial {
		return nil, fmt.Errorf("%w: %s, point %v: its first sync was not complete", store.ErrNoVolume, v, p.stored.Point.Point)
	}
	return &device{p: p, volume: v, size: c.Size, blockSize: c.BlockSize}, nil
}

var _ target.Device = (*device)(nil)

// device presents one volume of a point as a block device. Its content never changes, and it
// refuses all writes.
type device struct {
	p         *Reader
	volume    ident.VolumeID
	size      int64
	blockSize int
}

func (d *device) ReadAt(p []byte, off int64) error { return d.p.ReadAt(d.volume, p, off) }

func (d *device) refuse() error {
	return fmt.Errorf("%w: point %v", target.ErrReadOnly, d.p.Identity())
}

func (d *device) WriteAt([]byte, int64, bool) error { return d.refuse() }

func (d *device) WriteZeroes(int64, int64, target.ZeroFlags) error { return d.refuse() }

func (d *device) Trim(int64, int64, bool) error { return d.refuse() }

func (d *device) Flush() error { return nil }

func (d *device) Size() int64 { return d.size }

func (d *device) BlockSize() int { return d.blockSize }

func (d *device) ReadOnly() bool { return true }

func (d *device) Extents(off, n int64) ([]target.Extent, error) { return d.p.Extents(d.volume, off, n) }
