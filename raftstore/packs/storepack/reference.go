package storepack

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/bits"
)

// Reference gives blocks of an existing frame a further address. It takes the place of a frame with
// the same content.
type Reference struct {
	Ref       Ref     // the frame with the content
	Head      Head    // zeroed blocks cannot be encoded
	Positions []uint8 // for each of Head.Blocks, its position in that frame
	Bytes     uint32  // the space that the blocks would take if they were not shared
}

// Address identifies a block of a volume, as one point has written it.
type Address struct {
	Point, Slot uint64
	Volume      uint32
	Index       uint8 // position in the slot
}

// References is a list of references.
type References []Reference

// Add records that the block at a has its content at a position of the frame ref. It extends the
// last Reference if it can.
func (l *References) Add(a Address, k BlockHead, ref Ref, position uint8, bytes uint32) {
	if n := len(*l); n == 0 || !(*l)[n-1].accepts(a, ref) {
		*l = append(*l, Reference{Ref: ref, Head: Head{Volume: a.Volume, Point: a.Point}})
	}
	r := &(*l)[len(*l)-1]
	h := &r.Head
	if n := len(h.Slots); n == 0 || h.Slots[n-1].Slot != a.Slot {
		h.Slots = append(h.Slots, SlotChange{Slot: a.Slot})
	}
	h.Slots[len(h.Slots)-1].Data |= 1 << a.Index
	h.Blocks, r.Positions = append(h.Blocks, k), append(r.Positions, position)
	r.Bytes += bytes
}

func (r *Reference) accepts(a Address, ref Ref) bool {
	last := r.Head.Slots[len(r.Head.Slots)-1]
	ascends := a.Slot > last.Slot || a.Slot == last.Slot && last.Data>>a.Index == 0
	return ascends && r.Ref == ref && r.Head.Volume == a.Volume && r.Head.Point == a.Point && len(r.Positions) < FrameBlocksMax
}

// Run is a set of blocks of one slot whose content is consecutive in a frame.
type Run struct {
	Slot   uint64
	Data   uint16 // bit i stands for block i of the slot
	First  uint8  // position of the first block in the frame
	Blocks []BlockHead
}

// Runs divides the blocks of r into runs.
func (r *Reference) Runs() (runs []Run) {
	next := 0
	for _, c := range r.Head.Slots {
		for m := c.Data; m != 0; m &= m - 1 {
			if m == c.Data || r.Positions[next] != r.Positions[next-1]+1 {
				runs = append(runs, Run{Slot: c.Slot, First: r.Positions[next]})
			}
			next++
			run := &runs[len(runs)-1]
			run.Data |= m & -m
			run.Blocks = r.Head.Blocks[next-bits.OnesCount16(run.Data) : next]
		}
	}

	return runs
}

func (r *Reference) append(b []byte) []byte {
	b = r.Head.append(b)
	for _, v := range []uint32{r.Ref.Pack, r.Ref.At, r.Ref.Len, r.Bytes} {
		b = binary.AppendUvarint(b, uint64(v))
	}
	return append(b, r.Positions...)
}

// parse decodes a Reference from b into the empty r, and returns the rest of b.
func (r *Reference) parse(b []byte) ([]byte, error) {
	b, err := r.Head.parse(b)
	if err != nil {
		return nil, err
	}

	for _, c := range r.Head.Slots {
		if c.Zero != 0 {
			return nil, fmt.Errorf("%w: a reference has zeroed blocks in slot %d", ErrFrame, c.Slot)
		}
	}

	for _, field := range []*uint32{&r.Ref.Pack, &r.Ref.At, &r.Ref.Len, &r.Bytes} {
		v, n := binary.Uvarint(b)
		if n <= 0 || v > math.MaxUint32 {
			return nil, fmt.Errorf("%w: invalid number in a reference", ErrFrame)
		}
		*field, b = uint32(v), b[n:]
	}

	for i := range r.Head.Blocks {
		if i == len(b) || b[i] >= FrameBlocksMax {
			return nil, fmt.Errorf("%w: block %d of a reference has no valid position", ErrFrame, i)
		}
		r.Positions = append(r.Positions, b[i])
	}

	return b[len(r.Positions):], nil
}
