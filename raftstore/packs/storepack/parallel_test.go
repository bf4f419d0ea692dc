package storepack

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/leaf"
)

// Compressors change neither the frames nor their order, with compressible, random and zero blocks.
func TestCompressorsBuildTheSameFrames(t *testing.T) {
	build := func(c *Compressors) (b *Builder, positions []Position) {
		b = &Builder{Cold: true, Bulk: true, Compressors: c}
		rng := rand.NewChaCha8([32]byte{})
		for point := range uint64(6) {
			b.Start(1, point)
			for slot := range uint64(200) {
				data := make([]byte, leaf.BlockSize)
				rng.Read(data[:point%3*leaf.BlockSize/2])
				if point == 3 {
					data = nil
				}
				positions = append(positions, b.Add(slot, []Block{{Leaf: leaf.Key{}.Of(data), Data: data}}))
			}
		}

		b.Record([]byte("end"))
		return b, positions
	}

	c := StartCompressors(2, func(work func()) { work() })
	defer c.Close()

	want, wantPositions := build(nil)
	got, positions := build(c)
	if !bytes.Equal(got.out, want.out) || !slices.Equal(got.refs, want.refs) || !reflect.DeepEqual(got.heads, want.heads) || !slices.Equal(positions, wantPositions) {
		t.Errorf("%d frames in %d bytes differ from the %d frames in %d bytes", len(got.refs), got.Len(), len(want.refs), want.Len())
	}
}
