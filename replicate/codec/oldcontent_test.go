package codec

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// coldView is a StoredView whose reads all wait. It records the offsets that are read and
// prefetched.
type coldView struct {
	memView
	read, unannounced []int64
	announced         map[int64]bool
}

func (v *coldView) ReadAt(p []byte, off int64) error {
	if v.read = append(v.read, off); !v.announced[off] {
		v.unannounced = append(v.unannounced, off)
	}
	return v.memView.ReadAt(p, off)
}

func (v *coldView) Leaves(first uint64, out []leaf.Leaf) error {
	var block [blockSize]byte
	for i := range out {
		if err := v.memView.ReadAt(block[:], (int64(first)+int64(i))*blockSize); err != nil {
			return err
		}
		out[i] = leaf.Key{}.Of(block[:])
	}
	return nil
}

func (v *coldView) Waited() bool          { return true }
func (v *coldView) Prefetch(off, _ int64) { v.announced[off] = true }

// Replaced or discarded blocks are checked by their leaves alone. Edited blocks are read, and all
// but the first of a frame are prefetched.
func TestStoredContentIsReadOnlyWhereNeeded(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	old := make([]byte, 1200*blockSize)
	fill(rnd, old)

	fresh := slices.Clone(old)
	var xs []Extent
	var edited []int64
	for off := int64(0); off < int64(len(old)); off += 2 * blockSize {
		switch block := fresh[off:][:blockSize]; off / (2 * blockSize) % 3 {
		case 0:
			fill(rnd, block)
		case 1:
			clear(block)
		default:
			block[100]++
			edited = append(edited, off)
		}
		xs = append(xs, Extent{Off: off, Len: blockSize})
	}

	_, packs := encodeAll(t, NewEncoder(Options{IndexBytes: -1}), []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(len(fresh)),
		Extents: xs,
		Old:     memView(old),
		New:     memView(fresh),
		State:   stateOf(volumeID(1), old),
	}})

	var chunks []Chunk
	view, to := &coldView{memView: old, announced: map[int64]bool{}}, target(old, int64(len(old)), &chunks)
	to.Old = func(ident.VolumeID) View { return view }

	if err := Decode(context.Background(), Packs(packs...), to); err != nil {
		t.Fatal(err)
	}

	got := slices.Clone(old)
	for _, c := range chunks {
		clear(got[c.Off:][:c.Len])
		copy(got[c.Off:], c.Data)
	}

	if !bytes.Equal(got, fresh) {
		t.Error("the result differs")
	}
	if !slices.Equal(view.read, edited) {
		t.Errorf("%d reads for %d edited blocks", len(view.read), len(edited))
	}

	frames := 0
	for _, p := range packs {
		if err := pack.Frames(p, func(pack.Frame) error { frames++; return nil }); err != nil {
			t.Fatal(err)
		}
	}

	if len(view.unannounced) != frames || len(view.announced) != len(edited)-frames {
		t.Errorf("%d reads of %d frames were not announced, and %d blocks were", len(view.unannounced), frames, len(view.announced))
	}

	for _, block := range []int{0, 2} { // replaced, discarded
		view.memView = slices.Clone(old)
		view.memView[block*blockSize]++
		if err := Decode(context.Background(), Packs(packs...), to); !errors.As(err, new(*BaseMismatchError)) {
			t.Errorf("other old content in block %d gives %v", block, err)
		}
	}
}

// FuzzStored decodes arbitrary frames over a StoredView, which runs the prefetcher on them, and
// over a plain view. The results must match.
func FuzzStored(f *testing.F) {
	old, _, packs := samplePacks(f)
	f.Add(packs[0][pack.HeaderBytes+pack.FrameHeadBytes:])

	_, fresh, xs := sample()
	_, packs = encodeAll(f, NewEncoder(Options{Model: engine.Fixed(engine.SearchIndex, 0)}), []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(len(fresh)),
		Extents: xs,
		Old:     memView(old),
		New:     memView(fresh),
	}})

	f.Add(packs[0][pack.HeaderBytes+pack.FrameHeadBytes:])

	f.Fuzz(func(t *testing.T, payload []byte) {
		decode := func(view View) (chunks []Chunk, err error) {
			var d decoder
			to := target(old, int64(len(old)), &chunks)
			to.Old = func(ident.VolumeID) View { return view }
			d.start(to)
			err = d.frameOf(context.Background(), FrameType, payload)
			return chunks, err
		}

		want, wantErr := decode(memView(old))
		got, err := decode(&coldView{memView: old, announced: map[int64]bool{}})
		if (err == nil) != (wantErr == nil) || !reflect.DeepEqual(got, want) {
			t.Errorf("%d chunks and %v, want %d and %v", len(got), err, len(want), wantErr)
		}
	})
}
