package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// ErrDamaged means that the index contains corrupt data.
var ErrDamaged = errors.New("snapshot index is damaged")

// The size of a slot, which is the unit of the index.
const (
	SlotBlocks = storepack.SlotBlocks
	SlotBytes  = storepack.SlotBytes
)

const (
	slotVersion       = 1
	slotVersionDeltas = 2 // written only if the slot has deltas
)

// Loc is the location of a block: block number Block in the frame at Ref. A block of zeroes has the
// zero Loc.
type Loc struct {
	storepack.Ref
	Block uint8
}

// Block is one block of 4 KiB at one point. A block of zeroes is the zero Block.
type Block struct {
	Leaf  leaf.Leaf
	Loc   Loc
	Base  Loc            // if not zero, Loc has a delta against the whole block at this location
	Class classify.Class // class of the change that wrote the block
}

// IsZero reports whether the block is all zero.
func (b *Block) IsZero() bool { return b.Leaf == 0 }

// IsDelta reports whether the block is stored as a delta.
func (b *Block) IsDelta() bool { return b.Base != Loc{} }

// The forms in which content is stored. They index the result of Block.Locs.
const (
	Whole = iota
	Delta
	forms
)

// Locs returns the locations that the block needs; the others are zero. Usage counts each form
// separately, so a whole block counts once for itself and the versions that follow it as deltas.
func (b *Block) Locs() [forms]Loc {
	if b.IsDelta() {
		return [forms]Loc{Whole: b.Base, Delta: b.Loc}
	}
	return [forms]Loc{Whole: b.Loc}
}

// Slot is 64 KiB of a volume at one point.
type Slot [SlotBlocks]Block

// Shared returns a bit for each non-zero block that is stored at the same location in both slots.
// Unlike equal leaves, that proves equal content.
func (s *Slot) Shared(other *Slot) (mask uint16) {
	for i := range s {
		if !s[i].IsZero() && s[i].Leaf == other[i].Leaf && s[i].Loc == other[i].Loc {
			mask |= 1 << i
		}
	}
	return mask
}

// Mask returns a bit for each block that is not zero.
func (s *Slot) Mask() uint16 {
	var m uint16
	for i := range s {
		if !s[i].IsZero() {
			m |= 1 << i
		}
	}
	return m
}

// follows reports whether b is in the same frame as a, right after it, with the same class.
func (b *Block) follows(a *Block) bool {
	return b.Class == a.Class && b.Loc.Ref == a.Loc.Ref && b.Loc.Block == a.Loc.Block+1
}

func (s *Slot) deltaMask() (m uint16) {
	for i := range s {
		if s[i].IsDelta() {
			m |= 1 << i
		}
	}
	return m
}

// wholeBlocks returns s with the bases in place of the deltas. A base takes the class of the block
// before it, which keeps the runs long.
func (s Slot) wholeBlocks() Slot {
	for i := range s {
		if s[i].IsDelta() {
			s[i].Loc, s[i].Class = s[i].Base, s[max(i-1, 0)].Class
		}
	}
	return s
}

// appendSlot appends the encoding of s to b.
func appendSlot(b []byte, s *Slot) []byte {
	mask := s.Mask()
	if deltas := s.deltaMask(); deltas == 0 {
		b = appendRuns(append(b, slotVersion), s, mask)
	} else {
		whole := s.wholeBlocks()
		b = appendRuns(append(b, slotVersionDeltas), &whole, mask)
		b = appendRuns(b, s, deltas)
	}

	for m := mask; m != 0; m &= m - 1 {
		b = binary.LittleEndian.AppendUint64(b, uint64(s[bits.TrailingZeros16(m)].Leaf))
	}

	return b
}

// appendRuns appends a mask, and the classes and locations of its blocks.
func appendRuns(b []byte, s *Slot, mask uint16) []byte {
	b = binary.LittleEndian.AppendUint16(b, mask)
	var blocks [SlotBlocks]*Block
	n := 0
	for m := mask; m != 0; m &= m - 1 {
		blocks[n] = &s[bits.TrailingZeros16(m)]
		n++
	}

	for i := 0; i < n; {
		run := 1
		for i+run < n && blocks[i+run].follows(blocks[i+run-1]) {
			run++
		}
		k := blocks[i]
		b = append(b, byte(run-1)|byte(k.Class)<<4, k.Loc.Block)
		b = binary.AppendUvarint(b, uint64(k.Loc.Pack))
		b = binary.AppendUvarint(b, uint64(k.Loc.At))
		b = binary.AppendUvarint(b, uint64(k.Loc.Len))
		i += run
	}

	return b
}

// decodeSlot reads what appendSlot wrote into s.
func decodeSlot(b []byte, s *Slot) error {
	*s = Slot{}
	if len(b) < 3 {
		return fmt.Errorf("%w: slot of %d bytes", ErrDamaged, len(b))
	}

	version := b[0]
	if version != slotVersion && version != slotVersionDeltas {
		return fmt.Errorf("%w: slot version %d, this build reads up to %d", ErrDamaged, version, slotVersionDeltas)
	}

	mask := binary.LittleEndian.Uint16(b[1:])
	b, err := decodeRuns(b[3:], mask, s)
	if err == nil && version == slotVersionDeltas {
		b, err = decodeDeltas(b, mask, s)
	}
	if err != nil {
		return err
	}
	if len(b) != 8*bits.OnesCount16(mask) {
		return fmt.Errorf("%w: slot has %d bytes of leaves for mask %04x", ErrDamaged, len(b), mask)
	}

	for m := mask; m != 0; m &= m - 1 {
		l := leaf.Leaf(binary.LittleEndian.Uint64(b))
		if l == 0 {
			return fmt.Errorf("%w: slot names a location for a block of zeroes", ErrDamaged)
		}
		s[bits.TrailingZeros16(m)].Leaf = l
		b = b[8:]
	}

	return nil
}

// decodeDeltas decodes the deltas of a slot whose whole blocks are in s, and returns the rest of b.
func decodeDeltas(b []byte, nonZero uint16, s *Slot) ([]byte, error) {
	if len(b) < 2 {
		return nil, fmt.Errorf("%w: the deltas of a slot are truncated", ErrDamaged)
	}

	deltas := binary.LittleEndian.Uint16(b)
	if deltas&^nonZero != 0 {
		return nil, fmt.Errorf("%w: slot has deltas %04x for mask %04x", ErrDamaged, deltas, nonZero)
	}

	for m := deltas; m != 0; m &= m - 1 {
		k := &s[bits.TrailingZeros16(m)]
		k.Base = k.Loc
	}

	return decodeRuns(b[2:], deltas, s)
}

func decodeRuns(b []byte, mask uint16, s *Slot) (_ []byte, err error) {
	for mask != 0 && err == nil {
		b, mask, err = decodeRun(b, mask, s)
	}
	return b, err
}

// decodeRun decodes one run of locations for the lowest blocks in mask m, and returns the rest of b
// and of m.
func decodeRun(b []byte, m uint16, s *Slot) ([]byte, uint16, error) {
	if len(b) < 2 {
		return nil, 0, fmt.Errorf("%w: run of a slot is truncated", ErrDamaged)
	}

	run, class, block := int(b[0]&15)+1, classify.Class(b[0]>>4), int(b[1])
	if class >= classify.NumClasses || run > bits.OnesCount16(m) || block+run > storepack.FrameBlocksMax {
		return nil, 0, fmt.Errorf("%w: run of %d blocks of class %d from block %d, mask %04x", ErrDamaged, run, class, block, m)
	}

	b = b[2:]
	var v [3]uint32
	for i := range v {
		x, k := binary.Uvarint(b)
		if k <= 0 || x > 1<<32-1 {
			return nil, 0, fmt.Errorf("%w: bad number in the run of a slot", ErrDamaged)
		}
		v[i], b = uint32(x), b[k:]
	}

	for i := range run {
		k := &s[bits.TrailingZeros16(m)]
		k.Class = class
		k.Loc = Loc{Ref: storepack.Ref{Pack: v[0], At: v[1], Len: v[2]}, Block: uint8(block + i)}
		m &= m - 1
	}

	return b, m, nil
}
