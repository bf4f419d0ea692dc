package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// A hurried burst compresses text with less effort, but only at sensitivity Balanced. The pack is
// slightly larger and decodes the same.
func TestHurry(t *testing.T) {
	content := make([]byte, 1<<20)
	text(rand.New(rand.NewPCG(9, 9)), content)

	v := volumeID(1)
	for s, want := range map[Sensitivity]bool{Fast: false, Balanced: true, Thorough: false} {
		var sizes [2]int
		for i, pressure := range []Pressure{0, MaxPressure} {
			e := NewEncoder(Options{Sensitivity: s})
			e.SetEffort(Effort{Pressure: pressure})

			_, packs := encodeAll(t, e, []VolumeChange{{
				Volume:  v,
				Size:    int64(len(content)),
				Extents: []Extent{{Len: int64(len(content))}},
				New:     memView(content),
			}})

			if got := apply(t, packs, nil, map[ident.VolumeID]int64{v: int64(len(content))}); !bytes.Equal(got[v], content) {
				t.Errorf("%v: differs at %d", s, matchForward(got[v], content))
			}

			sizes[i] = len(packs[0])
		}

		if more := sizes[1] > sizes[0]; more != want || sizes[1] > sizes[0]*3/2 {
			t.Errorf("%v: %d bytes, %d in a hurry", s, sizes[0], sizes[1])
		}
	}
}
