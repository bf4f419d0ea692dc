package index

import (
	"encoding/binary"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2"
)

// Packs counts the live blocks of each store pack and object. Code that commits entries reports the
// resulting changes to it. It guards the in-memory counts, and depends only on the database.
type Packs struct {
	kv *kv

	stateMu sync.Mutex // serializes UpdateState

	mu    sync.Mutex
	usage map[uint32]Usage
	dead  map[uint32]bool // packs whose last live block is gone

	// These are derived from usage, so that no frequent call has to visit every pack.
	sum          Usage
	live, sparse roaring64.Bitmap
}

// Usage counts the blocks of a store pack. A shared block counts once for each of its addresses.
type Usage struct {
	Live  int64 // blocks that an entry refers to
	Total int64 // blocks ever referred to
}

// CompactDivisor sets when a pack or object is rewritten: when at most one block in this many is
// live. Compaction therefore rewrites at most one block for each block that has died.
const CompactDivisor = 2

// setLocked replaces the counts of a pack.
func (p *Packs) setLocked(no uint32, u Usage) {
	p.sum.Live += u.Live - p.usage[no].Live
	p.sum.Total += u.Total - p.usage[no].Total
	p.usage[no] = u
	include(&p.live, no, u.Live > 0)
	include(&p.sparse, no, u.Live > 0 && u.Live*CompactDivisor <= u.Total)
}

func include(set *roaring64.Bitmap, no uint32, in bool) {
	if in {
		set.Add(uint64(no))
	} else {
		set.Remove(uint64(no))
	}
}

// usageMerger sums the changes to a pack's counts, so that points of different groups can be
// written concurrently.
var usageMerger = &pebble.Merger{
	Name: "weir.index.usage.1",
	Merge: func(_, value []byte) (pebble.ValueMerger, error) {
		u, err := decodeUsage(value)
		return &usageSum{u}, err
	},
}

type usageSum struct{ sum Usage }

func (s *usageSum) MergeNewer(value []byte) error {
	u, err := decodeUsage(value)
	s.sum.Live += u.Live
	s.sum.Total += u.Total
	return err
}

func (s *usageSum) MergeOlder(value []byte) error { return s.MergeNewer(value) }

func (s *usageSum) Finish(bool) ([]byte, io.Closer, error) { return encodeUsage(s.sum), nil, nil }

func encodeUsage(u Usage) []byte {
	return binary.AppendVarint(binary.AppendVarint(nil, u.Live), u.Total)
}

func decodeUsage(b []byte) (Usage, error) {
	live, n := binary.Varint(b)
	if n <= 0 {
		return Usage{}, fmt.Errorf("%w: counts of a pack: %x", ErrDamaged, b)
	}
	total, k := binary.Varint(b[n:])
	if k <= 0 || n+k != len(b) {
		return Usage{}, fmt.Errorf("%w: counts of a pack: %x", ErrDamaged, b)
	}
	return Usage{Live: live, Total: total}, nil
}

// usageDelta collects changes of counts, for one batch.
type usageDelta map[uint32]Usage

// addBlock counts a block that an entry refers to for the first time.
func (d usageDelta) addBlock(no uint32) {
	u := d[no]
	u.Live++
	u.Total++
	d[no] = u
}

// removeBlock counts a block that no entry refers to any more.
func (d usageDelta) removeBlock(no uint32) {
	u := d[no]
	u.Live--
	d[no] = u
}

// write adds the changes to a batch.
func (d usageDelta) write(b writeBatch) error {
	for no, u := range d {
		if err := b.Merge(packKey(no), encodeUsage(u), nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}
	return nil
}

// apply adds the changes of a committed batch to the counts in memory.
func (p *Packs) apply(delta usageDelta) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for no, u := range delta {
		sum := p.usage[no]
		sum.Live += u.Live
		sum.Total += u.Total
		p.setLocked(no, sum)
		if sum.Live == 0 {
			p.dead[no] = true
		}
	}
}

// TakeDead returns, in ascending order, the packs that have lost their last live block since the
// previous call. A caller that cannot delete one yet returns it with PutDead.
func (p *Packs) TakeDead() []uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	var packs []uint32
	for no := range p.dead {
		if p.usage[no].Live == 0 {
			packs = append(packs, no)
		}
	}
	clear(p.dead)
	slices.Sort(packs)
	return packs
}

// PutDead makes the next TakeDead return the pack again.
func (p *Packs) PutDead(no uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dead[no] = true
}

// All returns the counts of every store pack that has any.
func (p *Packs) All() map[uint32]Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.usage)
}

// Sum returns the counts of all store packs together.
func (p *Packs) Sum() Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sum
}

// Sparse returns the counts of the packs that have live blocks, but are worth rewriting. See
// CompactDivisor.
func (p *Packs) Sparse() map[uint32]Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[uint32]Usage{}
	for _, no := range p.sparse.ToArray() {
		out[uint32(no)] = p.usage[uint32(no)]
	}
	return out
}

// IsSparse reports whether Sparse would list a pack.
func (p *Packs) IsSparse(no uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sparse.Contains(uint64(no))
}

// Unreferenced returns those of the given packs that have no live block.
func (p *Packs) Unreferenced(among *roaring64.Bitmap) *roaring64.Bitmap {
	p.mu.Lock()
	defer p.mu.Unlock()
	return roaring64.AndNot(among, &p.live)
}

// Usage returns the counts of one store pack.
func (p *Packs) Usage(no uint32) Usage {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.usage[no]
}

// Forget removes the counts of a pack that is deleted.
func (p *Packs) Forget(no uint32) error {
	p.mu.Lock()
	p.setLocked(no, Usage{})
	delete(p.usage, no)
	p.mu.Unlock()
	for _, key := range [][]byte{looseKey(no), packStateKey(no), restoredKey(no), packKey(no)} {
		if err := p.kv.db.Delete(key, pebble.NoSync); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}
	return nil
}

func (p *Packs) load() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.kv.scan([]byte{keyPack}, func(k, v []byte) error {
		if len(k) != 5 {
			return fmt.Errorf("%w: %x is not the key of a pack", ErrDamaged, k)
		}
		u, err := decodeUsage(v)
		p.setLocked(binary.BigEndian.Uint32(k[1:]), u)
		return err
	})
}

func looseKey(no uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyLoose}, no) }

// PutLoose marks a pack as written with fast compression, so that it is recompressed later. The
// mark lasts until Forget, and becomes durable with the next durable commit.
func (p *Packs) PutLoose(no uint32) error {
	if err := p.kv.db.Set(looseKey(no), nil, pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// Loose returns the packs marked by PutLoose in ascending order.
func (p *Packs) Loose() (packs []uint32, err error) {
	err = p.kv.scan([]byte{keyLoose}, func(k, _ []byte) error {
		if len(k) != 5 {
			return fmt.Errorf("%w: %x is not the key of a pack", ErrDamaged, k)
		}
		packs = append(packs, binary.BigEndian.Uint32(k[1:]))
		return nil
	})
	return packs, err
}

// Register creates zero counts for a pack that has none, to record that the pack is intended even
// if it holds no blocks. The counts become durable with the next durable commit.
func (p *Packs) Register(no uint32) error {
	p.mu.Lock()
	u, known := p.usage[no]
	p.usage[no] = u
	p.mu.Unlock()
	if known {
		return nil
	}
	if err := p.kv.db.Merge(packKey(no), encodeUsage(Usage{}), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// NeverReferenced reports whether a pack is known, and no entry has ever referred to it.
func (p *Packs) NeverReferenced(no uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	u, known := p.usage[no]
	return known && u == Usage{}
}

// Known reports whether a pack has counts.
func (p *Packs) Known(no uint32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, known := p.usage[no]
	return known
}
