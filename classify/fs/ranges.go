package fs

import (
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Places returns the ranges that the runs occupy on disk.
func Places(runs []Run) (out []target.Range) {
	for _, r := range runs {
		out = append(out, target.Range{Off: r.Off, Len: r.Len})
	}
	return out
}

// ClearBits returns the byte ranges whose bits are 0 in an allocation bitmap. Bit i stands for the
// size bytes at off+i*size, and the lowest bit of a byte comes first.
func ClearBits(bitmap []byte, off, size int64) (out ranges.Set) {
	for i := range int64(8 * len(bitmap)) {
		if bitmap[i/8]>>(i%8)&1 == 0 {
			out.Add(off+i*size, size)
		}
	}
	return out
}
