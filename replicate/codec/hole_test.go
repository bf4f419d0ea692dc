package codec

import (
	"testing"

	"github.com/weirstor/weir/classify"
)

// holeyView is a volume with data only at the offsets in blocks. It counts the requests to it.
type holeyView struct {
	blocks []int64 // offsets, in order
	reads  *int64  // bytes
	asked  *int
}

func (v holeyView) ReadAt(p []byte, off int64) error {
	*v.reads += int64(len(p))
	clear(p)
	for _, b := range v.blocks {
		if b >= off && b < off+int64(len(p)) {
			for i := range blockSize {
				p[b-off+int64(i)] = byte(i>>8) + 1
			}
		}
	}
	return nil
}

func (v holeyView) DataFrom(off, end int64) int64 {
	*v.asked++
	for _, b := range v.blocks {
		if b+blockSize > off && b < end {
			return max(b, off)
		}
	}
	return end
}

// TestDiscardOfNothing discards a 16 TiB volume that contains three blocks, and writes to another
// volume. Reads are proportional to those blocks, and the whole discarded range is counted.
func TestDiscardOfNothing(t *testing.T) {
	const size = 16<<40 + 512
	var reads int64
	var asked int
	old := holeyView{[]int64{1 << 20, 5 << 40, 16<<40 - 4096}, &reads, &asked}
	ch := []VolumeChange{
		{
			Volume:  volumeID(1),
			Size:    size,
			Extents: []Extent{{Len: size, Zero: true}},
			Old:     old,
			New:     holeyView{nil, &reads, &asked},
		},
		{
			Volume:  volumeID(2),
			Size:    1 << 30,
			Extents: []Extent{{Off: 4096, Len: 4096}},
			New:     holeyView{[]int64{4096}, &reads, &asked},
		},
	}

	sum, packs := encodeAll(t, NewEncoder(Options{IndexBytes: -1}), ch)
	if reads > 32<<20 || asked > 64 {
		t.Errorf("%d bytes were read, in %d steps", reads, asked)
	}
	if n := sum.Volumes[0].Counts[classify.ZeroBlock]; n.HostBytes != size || n.Chunks != 3 {
		t.Errorf("of %d bytes that were discarded %d are counted, in %d chunks", int64(size), n.HostBytes, n.Chunks)
	}

	wire := 0
	for _, p := range packs {
		wire += len(p)
	}

	if wire > 500 {
		t.Errorf("%d bytes on the wire", wire)
	}
}
