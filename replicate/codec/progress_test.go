package codec

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/replicate/pack"
)

// With content that does not compress, the progress is the part of the bytes that is in packs,
// although the pieces and the packs differ in size.
func TestProgressFollowsTheBytes(t *testing.T) {
	const size = 11 << 20
	e := NewEncoder(Options{Sensitivity: Fast, SmallPacks: func(int64) bool { return true }})
	e.pieceSize = 5 << 20

	content := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content) // never fails
	change := VolumeChange{Volume: volumeID(1), Size: size, Extents: []Extent{{Len: size}}, New: memView(content)}

	made := 0.0
	_, err := e.Encode(t.Context(), []VolumeChange{change}, func(p pack.Pack) error {
		made += float64(p.Size)
		if got, want := e.Progress(), made/size; math.Abs(got-want) > 0.005 {
			t.Errorf("the progress is %.3f, want %.3f", got, want)
		}
		return nil
	})
	if err != nil || e.Progress() != 1 {
		t.Errorf("the progress ends at %v: %v", e.Progress(), err)
	}
}
