package codec

import (
	"bytes"
	"os"
	"testing"

	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// TestFrameTypeOne decodes sample as encoded by builds from before S2 columns.
func TestFrameTypeOne(t *testing.T) {
	b, err := os.ReadFile("testdata/frame-type-1.pack")
	if err != nil {
		t.Fatal(err)
	}
	old, new, _ := sample()
	v := volumeID(1)
	got := apply(t, [][]byte{b}, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: int64(len(new))})
	if !bytes.Equal(got[v], new) {
		t.Errorf("differs at %d", matchForward(got[v], new))
	}
}

// TestEveryAnswer encodes sample with every combination of search and compression level.
func TestEveryAnswer(t *testing.T) {
	old, new, xs := sample()
	v := volumeID(1)
	for a := range engine.NumSearch {
		for b := range engine.NumSqueeze {
			e := NewEncoder(Options{Model: engine.Fixed(a, b)})
			_, packs := encodeAll(t, e, []VolumeChange{{
				Volume:  v,
				Size:    int64(len(new)),
				Extents: xs,
				Old:     memView(old),
				New:     memView(new),
			}})

			got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: int64(len(new))})
			if !bytes.Equal(got[v], new) {
				t.Errorf("%v, %v: differs at %d", a, b, matchForward(got[v], new))
			}
		}
	}
}

// TestWriteUpTo encodes sample for older decoders. Every frame has the requested type, at each
// compression level.
func TestWriteUpTo(t *testing.T) {
	old, new, xs := sample()
	v := volumeID(1)
	for max, want := range map[uint32]uint8{0: oldestFrameType, 1: 1, 2: 2, 99: FrameType} {
		for b := range engine.NumSqueeze {
			e := NewEncoder(Options{Model: engine.Fixed(0, b)})
			e.WriteUpTo(max)

			_, packs := encodeAll(t, e, []VolumeChange{{
				Volume:  v,
				Size:    int64(len(new)),
				Extents: xs,
				Old:     memView(old),
				New:     memView(new),
			}})

			for _, p := range packs {
				if got := p[pack.HeaderBytes:][4]; got != want {
					t.Errorf("up to %d: frame type %d, want %d", max, got, want)
				}
			}

			got := apply(t, packs, map[ident.VolumeID][]byte{v: old}, map[ident.VolumeID]int64{v: int64(len(new))})
			if !bytes.Equal(got[v], new) {
				t.Errorf("up to %d, %v: differs at %d", max, b, matchForward(got[v], new))
			}
		}
	}
}

// samples counts the samples that a recorder receives.
type samples struct{ runs, columns int }

func (s *samples) RunSample(_ *engine.Run, out *[engine.NumSearch]engine.Outcome) {
	s.runs++
	for i := 1; i < len(out); i++ {
		if out[i].Work < out[i-1].Work {
			s.runs = -1 << 30 // each search includes the one before
		}
	}
}

func (s *samples) ColumnSample(*engine.Column, *[engine.NumSqueeze]engine.Outcome) { s.columns++ }

// TestRecorder encodes with and without a recorder: the packs are the same.
func TestRecorder(t *testing.T) {
	old, new, xs := sample()
	ch := []VolumeChange{{
		Volume:  volumeID(1),
		Size:    int64(len(new)),
		Extents: xs,
		Old:     memView(old),
		New:     memView(new),
	}}

	s := &samples{}
	_, plain := encodeAll(t, NewEncoder(Options{}), ch)
	_, recorded := encodeAll(t, NewEncoder(Options{Recorder: s}), ch)
	if !bytes.Equal(plain[0], recorded[0]) {
		t.Errorf("%d bytes without, %d with a recorder", len(plain[0]), len(recorded[0]))
	}
	if s.runs < 3 || s.columns < 3 {
		t.Errorf("%d runs, %d columns", s.runs, s.columns)
	}
}
