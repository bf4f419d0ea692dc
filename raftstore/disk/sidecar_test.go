package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

func drawRuns(t *rapid.T) ranges.Set {
	var out ranges.Set
	at := int64(-1)
	for range rapid.IntRange(0, 20).Draw(t, "runs") {
		out.Add(at+rapid.Int64Range(1, 1<<30).Draw(t, "gap"), rapid.Int64Range(1, 1<<30).Draw(t, "count"))
		at = out[len(out)-1].End()
	}
	return out
}

func drawMark(t *rapid.T, g ident.GroupID) mark {
	m := mark{Known: rapid.Bool().Draw(t, "known"), Size: rapid.Int64Min(0).Draw(t, "size")}
	if rapid.Bool().Draw(t, "point") {
		m.Number = rapid.Uint64Min(1).Draw(t, "number")
		m.Point = ident.Point{
			Group:    g,
			Timeline: ident.Timeline{UUID: ident.UUID{1}},
			End:      ident.Seq(m.Number),
			Digest:   ident.Digest{4},
		}
	}
	return m
}

func TestSidecarReadsBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := ident.GroupID{UUID: ident.UUID{2}}
		s := &sidecar{
			Phase:  phase(rapid.Uint8Range(1, 3).Draw(t, "phase")),
			LetGo:  rapid.Bool().Draw(t, "let go"),
			Disk:   ident.UUID{1},
			Group:  g,
			Volume: ident.VolumeID{UUID: ident.UUID{3}},
			From:   drawMark(t, g),
			To:     drawMark(t, g),
			Blocks: drawRuns(t),
		}
		if s.Phase == phaseClean { // To is a stamp, which has no timeline
			s.From.State, s.To.Point.Timeline = leaf.StateOf([16]byte{rapid.Byte().Draw(t, "state hash")}), ident.Timeline{}
		}

		b := s.encode()
		got, err := decodeSidecar(b)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got.encode(), b) || got.From != s.From || got.To != s.To || got.LetGo != s.LetGo {
			t.Fatalf("got %+v, want %+v", got, s)
		}

		at := rapid.IntRange(0, len(b)-1).Draw(t, "damaged byte")
		b[at] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
		if _, err := decodeSidecar(b); !errors.Is(err, ErrSidecar) {
			t.Fatalf("byte %d damaged: %v", at, err)
		}
	})
}

func FuzzDecodeSidecar(f *testing.F) {
	s := &sidecar{
		Phase:  phaseApplying,
		Disk:   ident.UUID{1},
		Group:  ident.GroupID{UUID: ident.UUID{2}},
		Volume: ident.VolumeID{UUID: ident.UUID{3}},
		From:   mark{Known: true, Size: 512},
		To:     mark{Known: true, Number: 3},
		Blocks: ranges.Set{{Off: 0, Len: 2}, {Off: 9, Len: 1}},
	}

	b := s.encode()
	f.Add(b[:len(b)-4], true)
	f.Add(b, false)

	f.Fuzz(func(t *testing.T, b []byte, seal bool) {
		if seal {
			b = appendSum(bytes.Clone(b))
		}

		s, err := decodeSidecar(b)
		if err != nil {
			if !errors.Is(err, ErrSidecar) {
				t.Fatal(err)
			}
			return
		}

		if again, err := decodeSidecar(s.encode()); err != nil || !bytes.Equal(again.encode(), s.encode()) {
			t.Fatalf("does not read back: %v", err)
		}
	})
}

// TestRawFile checks the real backing: size, holes, growth and exclusive access.
func TestRawFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	spec := Spec{Kind: Raw, Place: path}
	b, created, err := OpenBacking(t.Context(), spec, true)
	if err != nil || !created {
		t.Fatalf("created %v, %v", created, err)
	}
	if _, _, err := OpenBacking(t.Context(), spec, true); !errors.Is(err, ErrBusy) {
		t.Errorf("opened twice: %v", err)
	}

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	must(b.Grow(1 << 20))
	must(b.Grow(1 << 10))
	must(b.WriteAt(bytes.Repeat([]byte{1}, 300<<10), 128<<10))
	must(b.Zero(200<<10, 100<<10))
	must(b.Sync())
	want := make([]byte, 1<<20)
	copy(want[128<<10:], bytes.Repeat([]byte{1}, 300<<10))
	clear(want[200<<10 : 300<<10])
	got := make([]byte, 1<<20+512)
	must(b.ReadAt(got, 0))

	if !bytes.Equal(got[:1<<20], want) || !bytes.Equal(got[1<<20:], make([]byte, 512)) {
		t.Error("content differs")
	}

	untold := bytes.Clone(want)
	must(b.Data(target.Range{Len: 1 << 40}, func(r target.Range) error {
		clear(untold[r.Off : r.Off+r.Len])
		return nil
	}))

	if !leaf.IsZero(untold) {
		t.Error("there is data that is not told")
	}

	must(b.Close())
	b, created, err = OpenBacking(t.Context(), spec, true)
	if err != nil || created {
		t.Fatalf("created %v, %v", created, err)
	}

	must(b.Close())
	if _, _, err := OpenBacking(t.Context(), Spec{Kind: Raw, Place: t.TempDir()}, true); err == nil {
		t.Error("a folder was opened as a disk")
	}
	if _, _, err := OpenBacking(t.Context(), Spec{Kind: Block, Place: path}, true); !errors.Is(err, ErrSpec) {
		t.Errorf("a file was opened as a block device: %v", err)
	}
	if _, err := os.Stat(path); err != nil {
		t.Error(err)
	}
}
