package codec

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// A journal gets short copies from a table whose pages are being updated. A coarse index finds them
// about as well as a fine one.
func TestCoarseIndexFindsShortCopiesInChangingAreas(t *testing.T) {
	const size, table, journal, copyBytes = 8 << 20, 1 << 20, 4 << 20, 1000
	sent := func(sub int) (total int) {
		rng, content := rand.New(rand.NewPCG(1, 2)), make([]byte, size)
		for i := range table {
			content[i] = 'a' + byte(rng.IntN(16))
		}

		e, id := NewEncoder(Options{IndexBytes: size}), volumeID(1)
		e.index = newIndexOf(sub, size, size)

		for epoch := range int64(3) {
			now, extents := bytes.Clone(content), []Extent(nil)
			for off := epoch * blockSize; off < table; off += 16 << 10 {
				now[off]++
				extents = append(extents, Extent{Off: off, Len: blockSize})
			}

			at := journal + epoch*(256<<10)
			for i := range int64(128) {
				copy(now[at+i*copyBytes:][:copyBytes], content[rng.IntN(table-copyBytes):])
			}

			c := VolumeChange{
				Volume:  id,
				Size:    size,
				Old:     memView(content),
				New:     memView(now),
				State:   stateOf(id, content),
				Extents: append(extents, Extent{Off: at, Len: 128 * copyBytes}),
			}

			_, packs := encodeAll(t, e, []VolumeChange{c})
			e.Accept()
			if got := apply(t, packs, map[ident.VolumeID][]byte{id: content}, map[ident.VolumeID]int64{id: size}); !bytes.Equal(got[id], now) {
				t.Fatalf("epoch %d decodes to other content", epoch)
			}

			total, content = total+len(bytes.Join(packs, nil)), now
		}

		if e.index.sub != sub {
			t.Fatalf("the index has sub-blocks of %d bytes, want %d", e.index.sub, sub)
		}
		return total
	}

	if fine, coarse := sent(minSubBlock), sent(maxSubBlock); coarse > fine*13/10 {
		t.Errorf("%d bytes with the coarse index, and %d with the fine one", coarse, fine)
	}
}

func TestSlowLinkCompressesHarder(t *testing.T) {
	rng, words := rand.New(rand.NewPCG(1, 2)), make([][]byte, 5000)
	for i := range words {
		for range 3 + rng.IntN(8) {
			words[i] = append(words[i], 'a'+byte(rng.IntN(26)))
		}
	}

	var text []byte
	for len(text) < 1<<20 {
		text = append(append(text, words[rng.IntN(1+rng.IntN(len(words)))]...), ' ')
	}

	sent := func(pressure Pressure) int {
		e := NewEncoder(Options{})
		e.SetEffort(Effort{Pressure: pressure, BurstBytes: 1 << 30})
		_, packs := encodeAll(t, e, []VolumeChange{{
			Volume:  volumeID(1),
			Size:    1 << 20,
			New:     memView(text),
			Extents: []Extent{{Len: 1 << 20}},
		}})
		return len(bytes.Join(packs, nil))
	}

	if fast, slow := sent(BusyLink), sent(SlowLink); slow > fast*99/100 {
		t.Errorf("%d bytes on a slow link, and %d otherwise", slow, fast)
	}
}
