package store

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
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

// standbyPart is the part of a slot that is worth reading from a standby disk.
type standbyPart struct {
	disk Standby // nil if there is no such part
	span
	held uint16 // a bit for each block that the disk's point shares with the View, and that may be read there
}

// onStandby narrows want to the part that is worth reading from a standby disk, given the slot's
// entry s, which the point with the number written has stored.
func (w *View) onStandby(r *index.Reader, slot uint64, s *index.Slot, written uint64, want span) standbyPart {
	if w.standby == (volumeOf{}) {
		return standbyPart{}
	}

	d, number := w.s.Standbys.newest(w.standby)
	if d == nil || w.distrusts() {
		return standbyPart{}
	}

	held := s.Mask()
	if number < written || number > w.number {
		var onDisk index.Slot
		if _, err := r.Lookup(w.volume, slot, number, &onDisk); err != nil {
			return standbyPart{}
		}
		held = s.Shared(&onDisk)
	}
	held &^= w.onlyFromStore(slot, s)

	// A frame that has to be read anyway can be decoded straight into the caller's buffer.
	if want == (span{0, index.SlotBlocks}) && held != s.Mask() && inOneFrame(s) {
		return standbyPart{}
	}

	for want.first < want.end && held&(1<<want.first) == 0 {
		want.first++
	}

	for want.first < want.end && held&(1<<(want.end-1)) == 0 {
		want.end--
	}

	if want.first == want.end {
		return standbyPart{}
	}
	return standbyPart{d, want, held}
}

// onlyFromStore returns a bit for each block of a slot whose leaf is not keyed, and so cannot prove
// that a standby disk has the right content. Ingestion must not wait for the bucket, and accepts
// that risk there: the conversion later compares its result with the gateway's content.
func (w *View) onlyFromStore(slot uint64, s *index.Slot) (mask uint16) {
	for i := range s {
		unkeyed := w.scheme.KeyAt(int64(slot)*index.SlotBlocks + int64(i)).IsZero()
		accepted := w.ingests && storepack.IsShared(s[i].Loc.Pack)
		if unkeyed && !accepted {
			mask |= 1 << i
		}
	}
	return mask
}

// inOneFrame reports whether one frame has all blocks of a slot.
func inOneFrame(s *index.Slot) bool {
	for i := range s {
		if s[i].IsZero() || s[i].Loc.Ref != s[0].Loc.Ref {
			return false
		}
	}
	return true
}

var slotBuffers = sync.Pool{New: func() any { return new([index.SlotBytes]byte) }}

// peekSlot reads the blocks in part from its disk. p is the content of the slot s from the volume
// offset off on, and may begin and end within blocks. peekSlot returns a bit for each block that
// the disk should hold, and that matched its leaf. The other blocks in p are undefined.
func (w *View) peekSlot(s *index.Slot, part standbyPart, p []byte, off int64) (good uint16) {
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

	if !part.disk.Peek(b, off+int64(from-at)) {
		return 0
	}

	first := (off - int64(at)) / leaf.BlockSize
	for i := part.first; i < part.end; i, b = i+1, b[leaf.BlockSize:] {
		if part.held&(1<<i) != 0 && w.scheme.Of(first+int64(i), b[:leaf.BlockSize]) == s[i].Leaf {
			good |= 1 << i
		}
	}

	return good
}
