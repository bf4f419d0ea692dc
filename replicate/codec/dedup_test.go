package codec

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// storedBlocks is a Stored by block number.
type storedBlocks map[int64]pack.Location

func (h storedBlocks) Stored(context.Context, int64, int64, bool) (map[int64]pack.Location, error) {
	return h, nil
}

type storedFails struct{ err error }

func (h storedFails) Stored(context.Context, int64, int64, bool) (map[int64]pack.Location, error) {
	return nil, h.err
}

// TestStoredIsNamed encodes content of which the provider already stores parts. The packs decode
// normally, and their deduplicated ranges refer to that content at the reported locations.
//
//weir:extra
func TestStoredIsNamed(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		rnd := rand.New(rand.NewPCG(rapid.Uint64().Draw(rt, "seed"), 1))
		size := rapid.IntRange(1, 24<<20).Draw(rt, "size")
		testenv.Progress(t, "a volume of %d bytes", size)
		content := make([]byte, size)
		fill(rnd, content)

		for at := 0; at+8192 < size; at += 1 + rnd.IntN(1<<18) { // some of it can be compressed
			clear(content[at : at+rnd.IntN(8192)])
		}

		stored, where, number := storedBlocks{}, map[pack.Location]int64{}, uint64(1)
		for at := int64(0); at < int64(size)/blockSize; {
			n := 1 + rnd.Int64N(700)
			if rnd.IntN(3) > 0 {
				from := rnd.Uint64N(1 << 20)
				for k := range n {
					p := pack.Location{Volume: 3, Number: number, Block: from + uint64(k)}
					stored[at+k], where[p] = p, at+k
				}
			}
			at += n
			number++
		}

		v := volumeID(1)
		e := NewEncoder(Options{})
		var packs [][]byte
		borrowed := 0
		_, err := e.Encode(context.Background(), []VolumeChange{{
			Volume:  v,
			Size:    int64(size),
			Extents: []Extent{{Len: int64(size)}},
			New:     memView(content),
			Stored:  stored,
		}}, func(p pack.Pack) error {
			packs = append(packs, p.Bytes)

			end := 0
			for _, l := range p.Lent {
				if l.At < end || l.At+l.Blocks*pack.DedupBlockBytes > len(p.Bytes) {
					rt.Fatalf("%+v of a pack of %d bytes, after %d", l, len(p.Bytes), end)
				}

				for k := range l.Blocks {
					place := l.From
					place.Block += uint64(k)
					at, ok := where[place]
					if !ok || !bytes.Equal(content[at*blockSize:][:blockSize], p.Bytes[l.At+k*pack.DedupBlockBytes:][:pack.DedupBlockBytes]) {
						rt.Fatalf("block %d of %+v is not what is stored there", k, l)
					}
				}

				end = l.At + l.Blocks*pack.DedupBlockBytes
				borrowed += l.Blocks
			}

			return nil
		})
		if err != nil {
			rt.Fatal(err)
		}

		want := 0
		for at := range stored {
			if (at+1)*blockSize <= int64(size) && !isZero(content[at*blockSize:][:blockSize]) {
				want++
			}
		}

		if borrowed != want {
			rt.Errorf("%d blocks are borrowed, %d are stored", borrowed, want)
		}

		out := make([]byte, size)
		err = Decode(context.Background(), Packs(packs...), Target{
			Old:     func(ident.VolumeID) View { return nil },
			Volumes: []ident.VolumeID{volumeID(1)},
			Size:    func(ident.VolumeID) int64 { return int64(size) },
			Emit:    func(c Chunk) error { return put(out, c) },
		})
		if err != nil || !bytes.Equal(out, content) {
			rt.Errorf("decoded to something else: %v", err)
		}
	})
}

func isZero(b []byte) bool { return bytes.Count(b, []byte{0}) == len(b) }

func TestStoredCostsNothing(t *testing.T) {
	content := make([]byte, 2<<20)
	fill(rand.New(rand.NewPCG(1, 1)), content)
	stored := storedBlocks{}
	for i := range int64(len(content) / blockSize) {
		stored[i] = pack.Location{Volume: 1, Block: uint64(i)}
	}

	sum, _ := encodeAll(t, NewEncoder(Options{}), []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(len(content)),
		Extents: []Extent{{Len: int64(len(content))}},
		New:     memView(content),
		Stored:  stored,
	}})

	v := sum.Volumes[0]
	if n := v.Counts[classify.LargeData].WireBytes; n > 1<<10 {
		t.Errorf("%d bytes are counted", n)
	}
	if n := v.Encodings[classify.LargeData][EncodedDedup]; n.Bytes != 2<<20 {
		t.Errorf("counted as stored: %+v", n)
	}
}

func TestNewMetadataIsDeduplicated(t *testing.T) {
	content, v := make([]byte, 50*blockSize), volumeID(1)
	fill(rand.New(rand.NewPCG(1, 1)), content)
	copy(content, mbrHead()[:blockSize])

	size := int64(len(content))
	m, err := classify.ReadMap(memView(content), size)
	if err != nil {
		t.Fatal(err)
	}

	sum, packs := encodeAll(t, NewEncoder(Options{}), []VolumeChange{{
		Volume:  v,
		Size:    size,
		Extents: []Extent{{Len: size}},
		New:     memView(content),
		Map:     m,
		Stored:  storedBlocks{0: {Volume: 1}},
	}})

	if n := sum.Volumes[0].Encodings[classify.MetadataOnly][EncodedDedup]; n.Bytes != blockSize {
		t.Errorf("deduplicated metadata: %+v", n)
	}
	if got := apply(t, packs, map[ident.VolumeID][]byte{v: make([]byte, size)}, map[ident.VolumeID]int64{v: size}); !bytes.Equal(got[v], content) {
		t.Error("the packs decode to other content")
	}
}

func TestStoredFails(t *testing.T) {
	gone := errors.New("gone")
	_, err := NewEncoder(Options{}).Encode(context.Background(), []VolumeChange{{
		Volume:  volumeID(1),
		Size:    1 << 20,
		Extents: []Extent{{Len: 1 << 20}},
		New:     memView{1},
		Stored:  storedFails{gone},
	}}, discard)
	if !errors.Is(err, gone) {
		t.Errorf("got %v", err)
	}
}
