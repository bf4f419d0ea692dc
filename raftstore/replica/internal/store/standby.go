package store

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
)

// Standby is a standby disk as an untrusted, uncompressed copy of a volume at a recent point.
// *disk.Disk documents the methods.
type Standby interface {
	PeekNumber() uint64
	Peek(p []byte, off int64) bool
	Copies() []disk.Copy
	Prefetch(off, n int64)
}

// Standbys lists the node's standby disks by volume. The zero value is empty. It is safe for
// concurrent use.
type Standbys struct {
	mu sync.RWMutex
	of map[volumeOf][]Standby
}

// Add offers d for reading the volume v of the group g, until remove is called.
func (t *Standbys) Add(g ident.GroupID, v ident.VolumeID, d Standby) (remove func()) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.of == nil {
		t.of = map[volumeOf][]Standby{}
	}

	key := volumeOf{g, v}
	t.of[key] = append(t.of[key], d)

	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.of[key] = slices.DeleteFunc(t.of[key], func(o Standby) bool { return o == d }); len(t.of[key]) == 0 {
			delete(t.of, key)
		}
	}
}

// newest returns the readable disk of a volume that is at the newest point, and the number of that
// point. d is nil if there is none.
func (t *Standbys) newest(key volumeOf) (d Standby, number uint64) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, o := range t.of[key] {
		if n := o.PeekNumber(); n > number {
			d, number = o, n
		}
	}
	return d, number
}

// span is the blocks [first, end) of a slot.
type span struct{ first, end int }

// blocksOf returns the blocks that overlap n bytes at offset at of a slot.
func blocksOf(at, n int) span {
	return span{at / leaf.BlockSize, (at + n + leaf.BlockSize - 1) / leaf.BlockSize}
}

// onStandby narrows want to the part that is worth reading from a standby disk, given the slot's
// entry s, which the point with the number written has stored. d is nil if there is no such part. A
// wrong answer only costs time.
func (w *View) onStandby(r *index.Reader, slot uint64, s *index.Slot, written uint64, want span) (d Standby, part span) {
	if w.standby == (volumeOf{}) {
		return nil, span{}
	}

	d, number := w.s.Standbys.newest(w.standby)
	if d == nil || w.distrusts() {
		return nil, span{}
	}

	held := s
	if number < written || number > w.number {
		held = new(index.Slot)
		if _, err := r.Lookup(w.volume, slot, number, held); err != nil {
			return nil, span{}
		}
	}

	if want == (span{0, index.SlotBlocks}) && needsOnlyFrame(s, held) {
		return nil, span{}
	}

	useless := func(i int) bool { return s[i].IsZero() || s[i].Leaf != held[i].Leaf }
	for want.first < want.end && useless(want.first) {
		want.first++
	}

	for want.first < want.end && useless(want.end-1) {
		want.end--
	}

	if want.first == want.end {
		return nil, span{}
	}
	return d, want
}

// needsOnlyFrame reports whether all blocks of the slot s are in one frame, and a disk with the
// content held lacks one of them. The frame then has to be read anyway, and a read of the whole
// slot can decode it straight into the caller's buffer.
func needsOnlyFrame(s, held *index.Slot) (lacks bool) {
	for i := range s {
		if s[i].IsZero() || s[i].Loc.Ref != s[0].Loc.Ref {
			return false
		}
		lacks = lacks || s[i].Leaf != held[i].Leaf
	}
	return lacks
}

var slotBuffers = sync.Pool{New: func() any { return new([index.SlotBytes]byte) }}

// peekSlot reads the blocks in part from d. p is the content of the slot s from the volume offset
// off on, and may begin and end within blocks. peekSlot returns a bit for each block that matched
// its leaf. The other blocks in p are undefined.
func peekSlot(d Standby, s *index.Slot, part span, p []byte, off int64) (good uint16) {
	at, from, to := int(off%index.SlotBytes), part.first*leaf.BlockSize, part.end*leaf.BlockSize
	var b []byte
	if from >= at && to <= at+len(p) {
		b = p[from-at : to-at]
	} else {
		buf := slotBuffers.Get().(*[index.SlotBytes]byte)
		b = buf[from:to]
		defer func() {
			first := max(from, at)
			copy(p[first-at:], buf[first:to])
			slotBuffers.Put(buf)
		}()
	}

	if !d.Peek(b, off+int64(from-at)) {
		return 0
	}

	for i := part.first; i < part.end; i, b = i+1, b[leaf.BlockSize:] {
		if leaf.Of(b[:leaf.BlockSize]) == s[i].Leaf {
			good |= 1 << i
		}
	}

	return good
}
