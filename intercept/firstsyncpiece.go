package intercept

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/firstsync"
	"github.com/weirstor/weir/intercept/leaf"
)

// choosePieces selects the first-sync data that e carries: file system metadata first, then the
// rest in address order. If before is not nil, the selection continues after that epoch's pieces.
// Without the turn, the pieces are empty, and only hide the unsent ranges.
func (s *firstSyncs) choosePieces(e, before *Epoch, hasTurn bool) error {
	s.Lock()
	left := min(max(s.budget, s.pieceMin), s.pieceMax)
	s.Unlock()
	if !hasTurn {
		left = 0
	}

	for i := range e.after.volumes {
		info := &e.after.volumes[i]
		f := s.find(info.Number)
		if f == nil {
			continue
		}

		hidden, resend := f.current.unsent, f.current.lost
		if before != nil && before.pieces[info.Number] != nil {
			if hidden, resend = before.pieces[info.Number].next, false; hidden.Bytes() == 0 {
				continue
			}
		}

		c := &pieceChooser{
			dir:     s.dir,
			learned: s.learned,
			base:    s.bases.get(info.Number),
			next:    hidden.Clone(),
			left:    left,
		}

		if resend { // any part may be at the provider already, so no part can be hidden from this epoch
			c.left = math.MaxInt64
			c.list.Add(0, info.Size, unknownTag)
		}

		s.sample(f, &view{pin: e.new, base: c.base, size: info.Size})
		if err := c.choose(f, e, info); err != nil {
			return fmt.Errorf("volume %q: %w", info.Name, err)
		}
		if e.pieces == nil {
			e.pieces = make(map[uint32]*piece)
		}

		e.pieces[info.Number] = &piece{
			sync:      f,
			before:    hidden,
			next:      c.next,
			ranges:    c.list.Sealed(),
			bytes:     c.taken,
			resend:    resend,
			zeroBytes: c.zeroBytes,
			hashing:   c.hashing,
		}

		left -= c.taken
	}

	return nil
}

// sample looks for empty space in the unsent ranges of an adopted disk, if that is due. Other bases
// have holes where they are empty.
func (s *firstSyncs) sample(f *firstSync, content *view) {
	s.Lock()
	unsent := f.current.unsent
	due := content.base.path != "" && f.estimate.needsSamples(unsent.Bytes())
	s.Unlock()

	if !due {
		return
	}

	samples := sampleUnsent(unsent, content.size, content.ReadAt)
	s.Lock()
	defer s.Unlock()

	f.estimate.samples = samples
	f.estimate.sampledAt = unsent.Bytes()
	f.estimate.keep(f.current.unsent)
}

// pieceChooser selects the piece of one volume.
type pieceChooser struct {
	dir     *groupDir
	learned func(volume string, layout *classify.Map)
	base    *base
	next    *firstsync.Map
	list    extent.Blocks
	taken   int64 // bytes
	left    int64 // remaining budget in bytes
	buf     []byte

	zeroBytes int64
	hashing   time.Duration
}

func (c *pieceChooser) choose(f *firstSync, e *Epoch, info *checkpoint.Volume) error {
	if f.layout == nil {
		m, err := classify.ReadMap(salvagingView{&view{pin: e.new, base: c.base, size: info.Size}}, info.Size)
		if errors.Is(err, ErrGivenUp) { // the layout only orders the pieces, and the next epoch reads it again
			return c.within(0, info.Size)
		}
		if err != nil {
			return fmt.Errorf("layout: %w", err)
		}
		f.layout = m
		c.learned(info.Name, m)
	}

	if err := c.within(0, min(layoutHeadBytes, info.Size)); err != nil {
		return err
	}

	for at := int64(0); at < info.Size && c.left > 0; {
		kind, end := f.layout.RegionAt(at)
		end = min(end, info.Size)
		if kind.IsMetadata() {
			if err := c.within(at, end); err != nil {
				return err
			}
		}
		at = end
	}

	return c.within(0, info.Size)
}

// layoutHeadBytes is the size of the start of a volume, which describes its layout and is sent
// first.
const layoutHeadBytes = 1 << 20

// within selects the unsent units in [off, end) until the budget is used up. It never splits a
// unit.
func (c *pieceChooser) within(off, end int64) error {
	unit := c.next.Unit()
	for c.left > 0 {
		from, _, ok := c.next.Next(off, end)
		if !ok {
			return nil
		}

		from = from / unit * unit
		n, err := c.hashUnit(from, unit)
		if err != nil {
			return err
		}

		c.list.Add(from, n, unknownTag)
		c.next.Done(from)
		c.taken, c.left = c.taken+n, c.left-n
		off = from + unit
	}

	return nil
}

// hashUnit stores the missing leaves of a unit's blocks and returns the unit's length in bytes.
func (c *pieceChooser) hashUnit(off, unit int64) (int64, error) {
	_, end, _ := c.next.Next(off, off+unit)
	first, count := off/leaf.BlockSize, alignUp(end-off)/leaf.BlockSize
	if c.buf == nil {
		c.buf = make([]byte, unit)
	}

	began := time.Now()
	if err := c.base.storeMissingLeaves(c.dir, c.buf[:count*leaf.BlockSize], first); err != nil {
		return 0, err
	}

	c.hashing += time.Since(began)
	c.zeroBytes += zeroBlockBytes(c.buf[:end-off])
	return end - off, nil
}

// storeMissingLeaves reads blocks into p, starting at block number first, and stores the leaves
// that are not known yet.
func (b *base) storeMissingLeaves(dir *groupDir, p []byte, first int64) error {
	b.writing.Lock()
	defer b.writing.Unlock()

	var bad []int // these blocks get no leaf
	err := b.readBlocks(p, first*leaf.BlockSize)
	if unreadable(err) && b.imageOnline(dir) {
		bad, err = b.readAround(p, first*leaf.BlockSize)
	}
	if err != nil {
		return readError(err, "base", first*leaf.BlockSize, len(p))
	}

	entries := make([]leaf.Entry, len(p)/leaf.BlockSize)
	if err := b.leaves.Load(entries, first); err != nil {
		return err
	}

	var run []leaf.Leaf // leaves of the consecutive blocks that end before i
	for i := 0; i <= len(entries); i++ {
		if i < len(entries) && !entries[i].Known && !slices.Contains(bad, i) {
			run = append(run, b.leafOf(first+int64(i), p[i*leaf.BlockSize:(i+1)*leaf.BlockSize]))
			continue
		}
		if len(run) == 0 {
			continue
		}
		if err := b.leaves.Store(run, first+int64(i-len(run))); err != nil {
			return err
		}
		run = run[:0]
	}

	return nil
}

// visible returns the parts of list that are outside hidden.
func visible(list []Extent, hidden *firstsync.Map) []Extent {
	if hidden.Bytes() == 0 {
		return list
	}

	var out []Extent
	for _, x := range list {
		at, end := x.Off, x.Off+x.Len
		keep := func(to int64) {
			if at < to {
				out = append(out, Extent{Off: at, Len: to - at, Zero: x.Zero, Tag: x.Tag})
			}
		}

		hidden.Within(at, end, func(from, to int64) bool {
			keep(from)
			at = to
			return true
		})

		keep(end)
	}

	return out
}
