package store

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/crc32c"
)

const (
	poisonFile      = "poisoned.json"
	poisonLeavesMax = 1 << 16 // whole blocks of poison have one leaf for each volume and key; only partly lost blocks add more
)

// Poisoned knows which blocks of which points contain poison (see package poison), so that those
// points, and the standby disks that hold them, are reported as damaged. Only the leaves of such
// blocks are stored. The index is searched for them at the start, and ingestion keeps the result up
// to date. It is safe for concurrent use.
type Poisoned struct {
	s      *Store
	known  atomic.Pointer[poisonedBlocks] // never modified
	adding sync.Mutex                     // serializes changes of known

	mu    sync.Mutex
	spans map[ident.GroupID][]*poisonSpan
}

// poisonedBlocks is the content of poisonFile.
type poisonedBlocks struct {
	Volumes []ident.UUID `json:"volumes"`
	Leaves  []leaf.Leaf  `json:"leaves"` // sorted

	Checksum uint32 `json:"checksum"` // CRC of the encoding with 0 in this field
}

func (known poisonedBlocks) encode() []byte {
	known.Checksum = 0
	b, _ := json.Marshal(known) // its types cannot fail
	known.Checksum = crc32c.Sum(b)
	b, _ = json.Marshal(known)
	return b
}

func (known *poisonedBlocks) decode(b []byte) error {
	if err := json.Unmarshal(b, known); err != nil {
		return err
	}
	if !bytes.Equal(b, known.encode()) {
		return errors.New("its checksum is wrong")
	}
	return nil
}

// EndRange is a range of points, given by their ends. Both limits are included.
type EndRange struct{ First, Last ident.Seq }

// poisonSpan is a set of blocks of a volume that have poison in the same consecutive points.
type poisonSpan struct {
	volume ident.VolumeID
	ends   EndRange
	first  uint64 // the number of the first point
	last   uint64 // the number of the last point, or stillPoisoned
	blocks *roaring64.Bitmap
}

// stillPoisoned is the number and the end of the last point of a span that includes the newest
// point.
const stillPoisoned = math.MaxUint64

// Load reads the stored leaves and searches the index for them. It must be called before anything
// is ingested.
func (p *Poisoned) Load(s *Store, groups []ident.GroupID) error {
	p.s, p.spans = s, map[ident.GroupID][]*poisonSpan{}
	known := new(poisonedBlocks)
	b, err := durable.ReadFile(s.Opt.FS, s.Path(poisonFile), 16<<20)
	if err == nil {
		err = known.decode(b)
	}

	intact := err == nil
	if !intact && (!errors.Is(err, fs.ErrNotExist) || s.Index.HasNumberedPoints()) { // the builds that number points also write the file
		s.Opt.Logger.Warn("the list of lost blocks is missing or damaged; searching the whole index for them", "file", s.Path(poisonFile), "err", err)
		if known, err = p.everyVolume(); err != nil {
			return err
		}
	}

	p.known.Store(known)

	var volumes []ident.UUID
	for _, g := range groups {
		if err := p.Search(g); err != nil {
			return err
		}
		for _, span := range p.spans[g] {
			if !slices.Contains(volumes, span.volume.UUID) {
				volumes = append(volumes, span.volume.UUID)
			}
		}
	}

	if intact && len(volumes) == len(known.Volumes) {
		return nil
	}

	left := &poisonedBlocks{Volumes: volumes} // the other volumes need not be searched again
	if len(volumes) > 0 {
		left.Leaves = known.Leaves
	}
	if err := p.store(left); err != nil {
		s.Opt.Logger.Warn("cannot update the list of lost blocks", "err", err)
	}
	return nil
}

// store durably replaces the known blocks.
func (p *Poisoned) store(known *poisonedBlocks) error {
	err := durable.WriteFile(p.s.Opt.FS, p.s.Path(poisonFile), p.s.Path(poisonFile+".tmp"), known.encode())
	if err == nil {
		p.known.Store(known)
	}
	return err
}

// everyVolume returns all volumes of the index, with the leaves of their whole blocks of poison.
func (p *Poisoned) everyVolume() (*poisonedBlocks, error) {
	all := new(poisonedBlocks)
	err := p.s.Index.Volumes.Names(func(_ ident.GroupID, v index.Volume) {
		all.Volumes = append(all.Volumes, v.ID.UUID)
		all.Leaves = append(all.Leaves, p.WholeLeaves(v.ID)...)
	})
	slices.Sort(all.Leaves)
	return all, err
}

// WholeLeaves returns the leaves that a block of v which is all poison can have on this node.
func (p *Poisoned) WholeLeaves(v ident.VolumeID) []leaf.Leaf {
	leaves := []leaf.Leaf{poison.BlockLeaf(v, leaf.Key{})}
	for _, key := range p.s.Opt.LeafKeys.All() {
		leaves = append(leaves, poison.BlockLeaf(v, key))
	}
	return leaves
}

// Has reports whether l is the leaf of a block with poison.
func (p *Poisoned) Has(l leaf.Leaf) bool {
	_, found := slices.BinarySearch(p.known.Load().Leaves, l)
	return found
}

// Add durably records the leaves of blocks of a volume that have poison. It must precede the commit
// of their point.
func (p *Poisoned) Add(v ident.VolumeID, leaves []leaf.Leaf) error {
	p.adding.Lock()
	defer p.adding.Unlock()

	was := p.known.Load()
	now := *was
	if !slices.Contains(now.Volumes, v.UUID) {
		now.Volumes = append(slices.Clone(now.Volumes), v.UUID)
	}
	if len(now.Leaves) >= poisonLeavesMax {
		leaves = p.WholeLeaves(v)
	}

	now.Leaves = slices.Compact(slices.Sorted(slices.Values(slices.Concat(now.Leaves, leaves))))
	if len(now.Volumes) == len(was.Volumes) && len(now.Leaves) == len(was.Leaves) {
		return nil
	}
	return p.store(&now)
}

// Advance records that point, which directly follows previous, has poison in the blocks added of a
// volume, and has overwritten the poison that the blocks removed had. previous is nil for the
// group's first point. Advance takes ownership of the sets.
func (p *Poisoned) Advance(point, previous *index.Point, v ident.VolumeID, added, removed *roaring64.Bitmap) {
	p.mu.Lock()
	defer p.mu.Unlock()
	spans := p.spans[point.Group]
	for _, s := range spans {
		if s.volume == v && s.last == stillPoisoned && previous != nil && s.blocks.Intersects(removed) {
			spans = append(spans, &poisonSpan{v, EndRange{s.ends.First, previous.End}, s.first, previous.Number, roaring64.And(s.blocks, removed)})
			s.blocks.AndNot(removed)
		}
	}
	spans = append(spans, &poisonSpan{v, EndRange{point.End, stillPoisoned}, point.Number, stillPoisoned, added})
	p.spans[point.Group] = slices.DeleteFunc(spans, func(s *poisonSpan) bool { return s.blocks.IsEmpty() })
}

// Ends returns the points of a group that have poison.
func (p *Poisoned) Ends(g ident.GroupID) (ends []EndRange) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.spans[g] {
		if !slices.Contains(ends, s.ends) {
			ends = append(ends, s.ends)
		}
	}
	return ends
}

// Since returns at most limit of the ranges of a volume that have poison at the point with the
// given number or at a later one. For the number 0 it considers only the newest point.
func (p *Poisoned) Since(g ident.GroupID, v ident.VolumeID, number uint64, limit int) []target.Extent {
	return p.ranges(g, v, limit, func(s *poisonSpan) bool { return s.last == stillPoisoned || number > 0 && s.last >= number })
}

// At returns at most limit of the ranges of a volume that have poison at the point with the given
// number.
func (p *Poisoned) At(g ident.GroupID, v ident.VolumeID, number uint64, limit int) []target.Extent {
	return p.ranges(g, v, limit, func(s *poisonSpan) bool { return s.first <= number && number <= s.last })
}

func (p *Poisoned) ranges(g ident.GroupID, v ident.VolumeID, limit int, include func(*poisonSpan) bool) (list []target.Extent) {
	p.mu.Lock()
	defer p.mu.Unlock()

	var blocks roaring64.Bitmap
	for _, s := range p.spans[g] {
		if s.volume == v && include(s) {
			blocks.Or(s.blocks)
		}
	}

	for it := blocks.Iterator(); it.HasNext(); {
		off := int64(it.Next()) * leaf.BlockSize
		if n := len(list); n > 0 && list[n-1].Off+list[n-1].Len == off {
			list[n-1].Len += leaf.BlockSize
		} else if n < limit {
			list = append(list, target.Extent{Off: off, Len: leaf.BlockSize})
		} else {
			break
		}
	}

	return list
}

// Search finds the poison of a group in the index. No point of the group may be ingested meanwhile.
// It reads only the entries of volumes that have had poison.
func (p *Poisoned) Search(g ident.GroupID) error {
	known := p.known.Load()
	if len(known.Volumes) == 0 {
		return nil
	}

	var volumes []index.Volume
	err := p.s.Index.Volumes.Names(func(of ident.GroupID, v index.Volume) {
		if of == g && slices.Contains(known.Volumes, v.ID.UUID) {
			volumes = append(volumes, v)
		}
	})

	var spans []*poisonSpan
	for i := 0; i < len(volumes) && err == nil; i++ {
		spans, err = p.appendSpans(spans, g, volumes[i])
	}

	if err != nil {
		return fmt.Errorf("searching for lost blocks: %w", err)
	}

	p.mu.Lock()
	defer p.mu.Unlock()

	p.spans[g] = spans
	return nil
}

// entryLife is the points that see one entry of the index: from the number first on, up to but not
// including end. An end of 0 means all later points.
type entryLife struct{ first, end uint64 }

// appendSpans appends the spans of one volume.
func (p *Poisoned) appendSpans(spans []*poisonSpan, g ident.GroupID, v index.Volume) ([]*poisonSpan, error) {
	found, err := p.searchEntries(v.Number)
	if err != nil || len(found) == 0 {
		return spans, err
	}

	open := map[entryLife]*poisonSpan{} // the spans that include the previous point
	var previous *index.Point
	err = p.s.Index.Points.Numbers(g, func(number uint64, _ bool) error {
		point, err := p.s.Index.Points.Point(g, number)
		if err != nil {
			return IgnoreNoPoint(err)
		}

		has := slices.ContainsFunc(point.Volumes, func(x index.Volume) bool { return x.Number == v.Number })
		if previous != nil && previous.Timeline != point.Timeline { // ends are ordered only within a timeline
			clear(open)
		}

		for life, blocks := range found {
			if !has || number < life.first || life.end != 0 && number >= life.end {
				delete(open, life)
				continue
			}

			if open[life] == nil {
				open[life] = &poisonSpan{
					volume: v.ID,
					ends:   EndRange{First: point.End},
					first:  number,
					blocks: blocks.Clone(),
				}
				spans = append(spans, open[life])
			}

			open[life].ends.Last, open[life].last = point.End, number
		}

		previous = point
		return nil
	})

	for _, s := range open {
		s.ends.Last, s.last = stillPoisoned, stillPoisoned
	}

	return spans, err
}

// searchEntries returns the blocks of a volume that have poison, by the life of their entries.
func (p *Poisoned) searchEntries(volume uint32) (map[entryLife]*roaring64.Bitmap, error) {
	found := map[entryLife]*roaring64.Bitmap{}
	var lastSlot, newer uint64
	err := p.s.Index.Each(volume, 0, func(slot, number uint64, s *index.Slot) bool {
		if slot != lastSlot {
			newer = 0
		}

		life := entryLife{number, newer}
		for i := range s {
			if !p.Has(s[i].Leaf) {
				continue
			}
			if found[life] == nil {
				found[life] = roaring64.New()
			}
			found[life].Add(slot*index.SlotBlocks + uint64(i))
		}

		lastSlot, newer = slot, number
		return true
	})
	return found, err
}
