package blockref

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"pgregory.net/rapid"
)

func locations(t *rapid.T) []pack.Location {
	var out []pack.Location
	for range rapid.IntRange(0, 20).Draw(t, "runs") {
		if rapid.Bool().Draw(t, "held") {
			p := pack.Location{
				Volume: rapid.Uint32Range(1, 1<<32-1).Draw(t, "volume"),
				Number: rapid.Uint64().Draw(t, "number"),
				Block:  rapid.Uint64Range(0, 1<<40).Draw(t, "block"),
			}
			for range rapid.IntRange(1, 9).Draw(t, "blocks") {
				out = append(out, p)
				p.Block++
			}
			continue
		}

		out = append(out, make([]pack.Location, rapid.IntRange(0, 5).Draw(t, "gap"))...)
	}

	return out
}

func TestFound(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := locations(t)
		got := make([]pack.Location, len(want))
		if err := Found(AppendFound(nil, want), got); err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	})
}

// TestSplitJoin splits packs and reassembles them from a store with the right blocks, and from one
// with different blocks.
func TestSplitJoin(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		store := map[pack.Location][]byte{}
		var p pack.Pack
		for _, at := range locations(t) {
			if at.IsZero() {
				p.Bytes = append(p.Bytes, rapid.SliceOfN(rapid.Byte(), 0, 50).Draw(t, "literal")...)
				continue
			}
			b := bytes.Repeat([]byte{byte(at.Block), byte(at.Number)}, pack.DedupBlockBytes/2)
			store[at] = b
			p.Lent = pack.AppendDedupRange(p.Lent, len(p.Bytes), []pack.Location{at})
			p.Bytes = append(p.Bytes, b...)
		}

		read := func(from pack.Location, b []byte) error {
			for ; len(b) > 0; b = b[pack.DedupBlockBytes:] {
				if copy(b, store[from]) == 0 {
					return errors.New("not there")
				}
				from.Block++
			}
			return nil
		}

		key := func() []byte { return bytes.Repeat([]byte{1}, ChallengeBytes) }
		given, made := Proof(ident.ClusterID{}, ident.GroupID{}, key()), Proof(ident.ClusterID{}, ident.GroupID{}, key())
		literals, parts := Split(p, given)
		got, err := Join(len(p.Bytes), literals, parts, made, read)
		if err != nil || !bytes.Equal(got, p.Bytes) || !bytes.Equal(given.Sum(nil), made.Sum(nil)) {
			t.Fatalf("joined %d bytes of %d: %v", len(got), len(p.Bytes), err)
		}
		if len(parts) == 0 {
			return
		}

		for _, wrong := range []func() error{
			func() error { _, err := Join(len(p.Bytes)+1, literals, parts, sha256.New(), read); return err },
			func() error { _, err := Join(len(p.Bytes), append(literals, 0), parts, sha256.New(), read); return err },
			func() error { _, err := Join(len(p.Bytes), literals, parts[1:], sha256.New(), read); return err },
			func() error { _, err := Join(-1, literals, parts, sha256.New(), read); return err },
		} {
			if err := wrong(); !errors.Is(err, ErrBad) {
				t.Errorf("got %v, want %v", err, ErrBad)
			}
		}

		for at := range store {
			store[at] = bytes.Repeat([]byte{byte(at.Block) + 1}, pack.DedupBlockBytes)
		}

		other := Proof(ident.ClusterID{}, ident.GroupID{}, key())
		if _, err := Join(len(p.Bytes), literals, parts, other, read); err != nil || bytes.Equal(other.Sum(nil), given.Sum(nil)) {
			t.Errorf("other content has the same proof, %v", err)
		}
	})
}

// TestProofIsBound checks that a proof depends on each of its keys.
func TestProofIsBound(t *testing.T) {
	sum := func(c, g, k byte) string {
		return string(Proof(ident.ClusterID{UUID: ident.UUID{c}}, ident.GroupID{UUID: ident.UUID{g}}, []byte{k}).Sum(nil))
	}
	seen := map[string]bool{}
	for _, s := range []string{sum(0, 0, 0), sum(1, 0, 0), sum(0, 1, 0), sum(0, 0, 1)} {
		if seen[s] {
			t.Error("two keys give the same proof")
		}
		seen[s] = true
	}
}

func numbers(b []byte) (out []uint64) {
	for _, c := range b {
		switch { // small ones, and some at the limits
		case c < 250:
			out = append(out, uint64(c))
		default:
			out = append(out, 1<<(8*(c-249)))
		}
	}
	return out
}

func FuzzJoin(f *testing.F) {
	f.Add(4100, []byte("four"), []byte{4, 1, 1, 1, 7})
	f.Add(8192, []byte{}, []byte{0, 2, 1, 255, 3})
	f.Fuzz(func(t *testing.T, size int, literals, parts []byte) {
		got, err := Join(size, literals, numbers(parts), sha256.New(), func(_ pack.Location, b []byte) error { clear(b); return nil })
		if err == nil && len(got) != size {
			t.Errorf("%d bytes, want %d", len(got), size)
		}
		if err := Found(numbers(parts), make([]pack.Location, max(0, size)%100)); err != nil && !errors.Is(err, ErrBad) {
			t.Error(err)
		}
	})
}
