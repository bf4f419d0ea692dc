package storepack

import (
	"bytes"
	"encoding/binary"
	"fmt"

	"github.com/klauspost/compress/s2"

	"github.com/weirstor/weir/intercept/leaf"
)

//lint:file-ignore SA1019 The stored and transmitted formats use S2, which its library deprecates.

const (
	frameVersionDeltas = 3  // 2 is guardVersion
	deltaHead          = 10 // leaf of the base, length
)

// DeltaHead describes a block that is stored as its difference from a base, which is an earlier,
// whole version at the same address.
type DeltaHead struct {
	Base leaf.Leaf
	Len  uint16
}

// HasDeltas reports whether the frame has deltas. It then has no whole blocks.
func (h *Head) HasDeltas() bool { return len(h.Deltas) > 0 }

// offset returns the position of block i in the frame's decoded content. For i == len(h.Blocks),
// that is the content's length.
func (h *Head) offset(i int) (at int) {
	if !h.HasDeltas() {
		return i * leaf.BlockSize
	}
	for _, d := range h.Deltas[:i] {
		at += int(d.Len)
	}
	return at
}

func (h *Head) appendDeltas(b []byte) []byte {
	for _, d := range h.Deltas {
		b = binary.LittleEndian.AppendUint64(b, uint64(d.Base))
		b = binary.LittleEndian.AppendUint16(b, d.Len)
	}
	return b
}

func (h *Head) parseDeltas(b []byte) ([]byte, error) {
	if len(h.Blocks) == 0 || len(b) < len(h.Blocks)*deltaHead {
		return nil, fmt.Errorf("%w: %d deltas with heads of %d bytes", ErrFrame, len(h.Blocks), len(b))
	}

	for range h.Blocks {
		d := DeltaHead{Base: leaf.Leaf(binary.LittleEndian.Uint64(b)), Len: binary.LittleEndian.Uint16(b[8:])}
		if d.Base == 0 || d.Len > leaf.BlockSize {
			return nil, fmt.Errorf("%w: delta of %d bytes against leaf %016x", ErrFrame, d.Len, uint64(d.Base))
		}
		h.Deltas = append(h.Deltas, d)
		b = b[deltaHead:]
	}

	return b, nil
}

// EncodeDelta returns the delta from base to block, or nil if it takes more than one part in
// divisor of the compressed block. It applies the result again, because that will replace the only
// copy.
func EncodeDelta(base, block []byte, want leaf.Leaf, leafKeys *LeafKeys, divisor int) []byte {
	buf := frameBuffers.Get().(*[FrameBytesMax]byte)
	defer frameBuffers.Put(buf)

	wholeBytes := len(s2.Encode(buf[:], block))
	decoded := buf[:leaf.BlockSize]
	delta := s2.MakeDictManual(base, 0).Encode(buf[leaf.BlockSize:], block)
	if (len(delta)+deltaHead)*divisor > wholeBytes {
		return nil
	}
	if ApplyDelta(decoded, base, delta, want, leafKeys) != nil || !bytes.Equal(decoded, block) {
		return nil
	}
	return bytes.Clone(delta)
}

// ApplyDelta fills the block p from a base and a delta. It returns ErrDamaged unless the result has
// the leaf want.
func ApplyDelta(p, base, delta []byte, want leaf.Leaf, leafKeys *LeafKeys) error {
	if n, err := s2.DecodedLen(delta); err != nil || n != len(p) {
		return fmt.Errorf("%w: a delta does not begin with the length of a block", ErrDamaged)
	}
	if _, err := s2.MakeDictManual(base, 0).Decode(p, delta); err != nil {
		return fmt.Errorf("%w: applying a delta: %w", ErrDamaged, err)
	}
	if !leafKeys.Verify(p, want) {
		return fmt.Errorf("%w: the result of a delta does not have leaf %016x", ErrDamaged, uint64(want))
	}
	return nil
}
