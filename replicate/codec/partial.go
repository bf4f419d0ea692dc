package codec

import (
	"bytes"
	"encoding/binary"
	"math/bits"

	"github.com/weirstor/weir/intercept/leaf"
)

const (
	// CellBytes is the unit in which the content of a Partial is known.
	CellBytes = blockSize / blockCells
	// AllCells is the result of Partial.Known for a block that is known entirely.
	AllCells = 1<<blockCells - 1

	blockCells = 64
)

// Partial is old content of which the Encoder knows the leaves, but only some bytes. ReadAt fails
// for a range with unknown bytes. Bytes that were known must stay readable until Encode returns.
// The packs are decoded against the whole old content, as usual.
type Partial interface {
	View
	// Leaves fills dst with the leaves of the blocks from first on, which the epoch has written.
	Leaves(dst []leaf.Leaf, first int64) error
	// Known has a bit for each known cell of a block, the lowest bit for the first cell.
	Known(block int64) uint64
	// Compressible returns the result of the function Compressible for a block that the epoch has
	// written.
	Compressible(block int64) bool
}

// readKnown fills the known parts of the whole blocks at off, whose leaves are given, and leaves
// the rest of p unchanged.
func readKnown(v Partial, p []byte, off int64, leaves []leaf.Leaf) error {
	for i, l := range leaves {
		block, at := p[i*blockSize:][:blockSize], off+int64(i)*blockSize
		if l == 0 {
			clear(block)
			continue
		}

		for known := v.Known(at / blockSize); known != 0; {
			a := bits.TrailingZeros64(known)
			b := a + bits.TrailingZeros64(^(known >> a))
			if err := v.ReadAt(block[a*CellBytes:b*CellBytes], at+int64(a)*CellBytes); err != nil {
				return err
			}
			known = known >> b << b
		}
	}

	return nil
}

// classifyPartial is classifyWindow for a Partial. It takes an unknown old byte for the complement
// of the new one, so that it never matches.
func (j *job) classifyPartial(c *VolumeChange, v Partial, w *window, meta bool) error {
	before := make([]leaf.Leaf, len(w.new)/blockSize)
	if err := readView(c.New, w.new, c.Volume, w.off); err != nil {
		return err
	}
	if err := v.Leaves(before, w.off/blockSize); err != nil {
		return err
	}

	for i, l := range before {
		old, new := w.old[i*blockSize:][:blockSize], w.new[i*blockSize:][:blockSize]
		after := c.Scheme.Of(w.off/blockSize+int64(i), new)
		switch {
		case l == after:
			copy(old, new)
			j.blocks = append(j.blocks, block{before: l, after: l, unchanged: true})
			continue
		case l == 0:
			clear(old)
		case after == 0:
			complement(old, new)
		default:
			complement(old, new)
			if err := readKnown(v, old, w.off+int64(i)*blockSize, before[i:i+1]); err != nil {
				return err
			}
		}

		if bytes.Equal(old, new) { // a false match of a signature
			complement(old, new)
		}
		j.blocks = append(j.blocks, changedBlock(l, after, old, new, meta))
	}

	return nil
}

func complement(dst, src []byte) {
	for at := 0; at < len(src); at += 8 {
		binary.LittleEndian.PutUint64(dst[at:], ^load64(src, at))
	}
}

// loadKnown loads the run of known bytes around addr, as far as it lies in the two blocks at lo.
func (c *cursor) loadKnown(v Partial, lo, addr int64) error {
	known := [2]uint64{v.Known(lo / blockSize), v.Known(lo/blockSize + 1)}
	k, cell := int(addr-lo)/blockSize, int(addr%blockSize)/CellBytes
	if known[k]>>cell&1 == 0 {
		return nil
	}

	start := k*blockCells + bits.Len64(^known[k]&(1<<cell-1))
	end := k*blockCells + cell + bits.TrailingZeros64(^(known[k] >> cell))
	if start == blockCells {
		start = bits.Len64(^known[0])
	} else if end == blockCells {
		end += bits.TrailingZeros64(^known[1])
	}

	lo, n := lo+int64(start)*CellBytes, (end-start)*CellBytes
	if err := v.ReadAt(c.buf[:n], lo); err != nil {
		return err
	}

	c.lo, c.n = lo, n
	return nil
}
