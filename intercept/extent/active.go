package extent

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
)

const (
	shardBytes = 64 << 20 // bytes of a volume that one shard covers
	leafMax    = 64       // a leaf with more entries than this is split
)

// Active is a mutable extent map. All methods are safe for concurrent use. Inserts into different
// 64 MiB shards of a volume do not block each other.
type Active struct {
	mu     sync.RWMutex
	shards map[int64]*shard

	// long holds the zeroed ranges that cover whole shards, so that discarding a large volume needs
	// few entries. Overlaps between long and shards are resolved by log position at lookup time.
	long   shard
	isLong atomic.Bool // long is not empty
}

// shard holds the entries of one region of a volume as a sorted list of sorted leaves. No leaf is
// empty.
type shard struct {
	mu      sync.Mutex
	starts  []int64   // Off of the first entry of each leaf
	leaves  [][]Entry // the entries of each leaf
	scratch []Entry
	old     []Entry
}

// NewActive returns an empty map.
func NewActive() *Active { return &Active{shards: make(map[int64]*shard)} }

// Insert maps [off, off+n) to the record that e describes. e.Off and e.Len are ignored, and e.Delta
// is the payload offset that corresponds to off. Existing entries with a higher log position take
// precedence.
func (m *Active) Insert(e Entry, off, n int64) {
	delta := int64(e.Delta)
	for n > 0 {
		if whole := n / shardBytes * shardBytes; e.Zero() && whole > 0 && off%shardBytes == 0 {
			e.Off, e.Len = off, uint32(min(whole, LenMax))
			m.long.insert(e)
			m.isLong.Store(true)
			off, n = off+int64(e.Len), n-int64(e.Len)
			continue
		}

		index := off / shardBytes
		step := min(n, (index+1)*shardBytes-off)
		e.Off, e.Len = off, uint32(step)

		if !e.Zero() {
			e.Delta = uint32(delta)
		}

		m.shard(index).insert(e)
		off, n, delta = off+step, n-step, delta+step
	}
}

func (m *Active) shard(index int64) *shard {
	m.mu.RLock()
	s := m.shards[index]
	m.mu.RUnlock()

	if s != nil {
		return s
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if s = m.shards[index]; s == nil {
		s = new(shard)
		m.shards[index] = s
	}

	return s
}

// Append implements Map.
func (m *Active) Append(dst []Entry, off, end int64) []Entry {
	if off >= end || !m.isLong.Load() {
		return m.appendShort(dst, off, end)
	}
	return combine(dst, m.appendShort(nil, off, end), m.long.append(nil, off, end))
}

// appendShort is like Append but ignores m.long.
func (m *Active) appendShort(dst []Entry, off, end int64) []Entry {
	for off < end {
		index := off / shardBytes
		stop := min(end, (index+1)*shardBytes)
		m.mu.RLock()
		s := m.shards[index]
		m.mu.RUnlock()
		if s != nil {
			dst = s.append(dst, off, stop)
		}
		off = stop
	}

	return dst
}

// First implements Map. Where entries overlap, it may return only a prefix of the first entry.
func (m *Active) First(off, end int64) (Entry, bool) {
	if off >= end {
		return Entry{}, false
	}

	long, isLong := m.long.first(off, end)
	if isLong {
		end = long.End()
	}

	short, isShort := m.firstShort(off, end)
	switch {
	case !isShort:
		return long, isLong
	case !isLong || short.End() <= long.Off:
		return short, true
	case short.Off < long.Off:
		return short.Clip(short.Off, long.Off), true
	case long.Off < short.Off:
		return long.Clip(long.Off, short.Off), true
	case short.Pos < long.Pos:
		return long.Clip(long.Off, min(long.End(), short.End())), true
	}

	return short, true
}

// firstShort is like First but ignores m.long.
func (m *Active) firstShort(off, end int64) (Entry, bool) {
	for off < end {
		m.mu.RLock()
		s := m.shards[off/shardBytes]
		m.mu.RUnlock()
		if s != nil {
			if e, ok := s.first(off, end); ok {
				return e, true
			}
		}
		off = m.nextShard(off, end)
	}

	return Entry{}, false
}

// nextShard returns the offset of the next shard after the one at off that may hold entries, or end
// if that is lower.
func (m *Active) nextShard(off, end int64) int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()

	after := off/shardBytes + 1
	if (end-off)/shardBytes <= int64(len(m.shards)) {
		return min(after*shardBytes, end)
	}

	first := end
	for i := range m.shards {
		if i >= after {
			first = min(first, i*shardBytes)
		}
	}

	return first
}

// Seal returns the entries as a Sealed map. Insert must not be called afterwards.
func (m *Active) Seal() *Sealed {
	m.mu.RLock()
	defer m.mu.RUnlock()

	order := make([]int64, 0, len(m.shards))
	total := 0
	for i, s := range m.shards {
		order = append(order, i)
		total += s.len()
	}

	slices.Sort(order)

	list := make([]Entry, 0, total)
	for _, i := range order {
		s := m.shards[i]
		s.mu.Lock()
		for _, leaf := range s.leaves {
			list = append(list, leaf...)
		}
		s.mu.Unlock()
	}

	if m.isLong.Load() {
		list = combine(make([]Entry, 0, total), list, m.long.append(nil, 0, math.MaxInt64))
	}
	return &Sealed{list: list}
}

// Len is the number of entries.
func (m *Active) Len() int {
	m.mu.RLock()
	defer m.mu.RUnlock()
	n := m.long.len()
	for _, s := range m.shards {
		n += s.len()
	}
	return n
}

func (s *shard) len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, leaf := range s.leaves {
		n += len(leaf)
	}
	return n
}

// find returns leaf and index of the first entry that ends after off; leaf is len(s.leaves) when
// there is none.
func (s *shard) find(off int64) (leaf, index int) {
	leaf, exact := slices.BinarySearch(s.starts, off)
	if exact {
		return leaf, 0
	}
	if leaf == 0 {
		return 0, 0
	}

	index = searchEnd(s.leaves[leaf-1], off)
	if index < len(s.leaves[leaf-1]) {
		return leaf - 1, index
	}
	return leaf, 0
}

// searchEnd returns the index of the first entry of list that ends after off.
func searchEnd(list []Entry, off int64) int {
	lo, hi := 0, len(list)
	for lo < hi {
		mid := int(uint(lo+hi) / 2)
		if list[mid].End() <= off {
			lo = mid + 1
		} else {
			hi = mid
		}
	}
	return lo
}

// first returns the first entry that overlaps [off, end), clipped to it.
func (s *shard) first(off, end int64) (Entry, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	leaf, index := s.find(off)
	if leaf == len(s.leaves) || s.leaves[leaf][index].Off >= end {
		return Entry{}, false
	}
	return s.leaves[leaf][index].Clip(off, end), true
}

func (s *shard) append(dst []Entry, off, end int64) []Entry {
	s.mu.Lock()
	defer s.mu.Unlock()

	leaf, index := s.find(off)
	for ; leaf < len(s.leaves); leaf, index = leaf+1, 0 {
		for _, e := range s.leaves[leaf][index:] {
			if e.Off >= end {
				return dst
			}
			dst = append(dst, e.Clip(off, end))
		}
	}

	return dst
}

func (s *shard) insert(e Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.leaves) == 0 {
		s.leaves, s.starts = append(s.leaves, append([]Entry(nil), e)), append(s.starts, e.Off)
		return
	}

	leaf, index := s.find(e.Off)
	if leaf == len(s.leaves) {
		leaf--
		index = len(s.leaves[leaf])
	}

	// Most writes overlap nothing, or exactly replace an earlier write with the same offset and
	// length.
	if index < len(s.leaves[leaf]) {
		if o := &s.leaves[leaf][index]; o.Off == e.Off && o.Len == e.Len {
			if o.Pos < e.Pos {
				*o = e
			}
			return
		}
	}

	s.old = s.old[:0]

	lastLeaf, lastIndex := leaf, index
	for l, i := leaf, index; l < len(s.leaves); l, i = l+1, 0 {
		for ; i < len(s.leaves[l]) && s.leaves[l][i].Off < e.End(); i++ {
			s.old = append(s.old, s.leaves[l][i])
			lastLeaf, lastIndex = l, i+1
		}
		if i < len(s.leaves[l]) {
			break
		}
	}

	s.scratch = overlay(s.scratch[:0], e, s.old)
	s.splice(leaf, index, lastLeaf, lastIndex)
}

// splice replaces the entries from (leaf, index) up to but excluding (lastLeaf, lastIndex) with
// s.scratch.
func (s *shard) splice(leaf, index, lastLeaf, lastIndex int) {
	if lastLeaf > leaf {
		s.leaves[leaf] = append(s.leaves[leaf][:index], s.leaves[lastLeaf][lastIndex:]...)
		s.leaves = slices.Delete(s.leaves, leaf+1, lastLeaf+1)
		s.starts = slices.Delete(s.starts, leaf+1, lastLeaf+1)
		lastIndex = index
	}
	list := slices.Replace(s.leaves[leaf], index, lastIndex, s.scratch...)
	s.leaves[leaf], s.starts[leaf] = list, list[0].Off
	if len(list) > leafMax {
		s.split(leaf, index == len(list)-len(s.scratch))
	}
}

// split divides an oversized leaf into equal parts. If the leaf grew at its end, the first part is
// left full, which suits sequential writes.
func (s *shard) split(leaf int, atEnd bool) {
	list := s.leaves[leaf]
	n := max(2, (len(list)+leafMax*3/4-1)/(leafMax*3/4))
	size := (len(list) + n - 1) / n
	if atEnd && len(list) <= 2*leafMax {
		size = leafMax
	}

	var parts [][]Entry
	var starts []int64
	for len(list) > 0 {
		take := min(len(list), size)
		part := append(make([]Entry, 0, leafMax), list[:take]...)
		parts, starts = append(parts, part), append(starts, part[0].Off)
		list = list[take:]
	}

	s.leaves = slices.Replace(s.leaves, leaf, leaf+1, parts...)
	s.starts = slices.Replace(s.starts, leaf, leaf+1, starts...)
}
