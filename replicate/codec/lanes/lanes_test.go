package lanes

import (
	"math/rand/v2"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// like returns two slices of n bytes that often match. They use few distinct values, so that equal
// bytes, zeroes and runs are frequent.
func like(rnd *rand.Rand, n int) (a, b []byte) {
	a, b = make([]byte, n), make([]byte, n)
	kinds, copied := 1+rnd.IntN(256), rnd.IntN(20)
	for i := range b {
		a[i], b[i] = byte(rnd.IntN(kinds)), byte(rnd.IntN(kinds))
		if rnd.IntN(20) < copied {
			a[i] = b[i]
		}
	}
	return a, b
}

// changed, sameWord and pickMax are the reference implementations.
func changed(a, b []byte) (n int) {
	for i := range a {
		if a[i] != b[i] {
			n++
		}
	}
	return n
}

func sameWord(a, b []byte) int {
	for i := 0; i+8 <= len(b); i++ {
		if string(a[i:i+8]) == string(b[i:i+8]) || string(b[i:i+8]) == "\x00\x00\x00\x00\x00\x00\x00\x00" {
			return i
		}
	}
	return max(0, len(b)-7)
}

func zlibHead(b []byte) int {
	for i := range max(0, len(b)-1) {
		if b[i] == 0x78 && (b[i+1] == 0x01 || b[i+1] == 0x5e || b[i+1] == 0x9c || b[i+1] == 0xda) {
			return i
		}
	}
	return len(b)
}

func check(t interface{ Fatalf(string, ...any) }, a, b []byte) {
	if got, want := Changed(a, b), changed(a, b); got != want {
		t.Fatalf("%x\n%x\n%d bytes differ, want %d", a, b, got, want)
	}
	if got, want := SameWord(a, b), sameWord(a, b); got != want {
		t.Fatalf("%x\n%x\neight bytes at %d, want %d", a, b, got, want)
	}
	if got, want := ZlibHead(b), zlibHead(b); got != want {
		t.Fatalf("%x\na header at %d, want %d", b, got, want)
	}

	n := max(0, len(b)-PickBytes+1) / PickGroup
	got := make([]uint32, n)
	PickMaxes(got, b)
	picks, maxes := make([]uint32, max(0, len(b)-PickBytes+1)), make([]uint32, n)
	Picks(picks, maxes, b)

	for i, p := range picks {
		if p != Pick(b, i) {
			t.Fatalf("%x\nposition %d: %d, want %d", b, i, p, Pick(b, i))
		}
	}

	if !slices.Equal(got, maxes) {
		t.Fatalf("%x\ngroups have %d, or %d", b, got, maxes)
	}

	for g := range got {
		want := uint32(0)
		for i := range PickGroup {
			want = max(want, Pick(b, g*PickGroup+i))
		}
		if got[g] != want {
			t.Fatalf("%x\ngroup %d: %d, want %d", b, g, got[g], want)
		}
	}
}

// TestDefinitions compares each function with its reference implementation, for all lengths and
// alignments.
func TestDefinitions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.IntRange(0, 300), rapid.IntRange(0, 20000)).Draw(t, "bytes")
		cut := rapid.IntRange(0, min(n, 40)).Draw(t, "cut")
		a, b := like(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)), n)
		if at := rapid.IntRange(0, 2*n).Draw(t, "header at"); at+1 < n {
			b[at], b[at+1] = 0x78, rapid.Byte().Draw(t, "flags")
		}
		check(t, a[cut:], b[cut:])
	})
}

func TestZeroes(t *testing.T) {
	b := make([]byte, PickBytes)
	if Pick(b, 0) != 0 {
		t.Error("zeroes ask to be looked up")
	}
}

func FuzzLanes(f *testing.F) {
	f.Add([]byte("one thing, and another: something that is longer than the step of any of the kernels, and goes on for a while"),
		[]byte("one thing; and another: something that is longer than the step of any of the kernels: and goes on for a while"))
	f.Fuzz(func(t *testing.T, a, b []byte) {
		n := min(len(a), len(b))
		check(t, a[:n:n], b[:n:n])
	})
}

func BenchmarkLanes(b *testing.B) {
	rnd := rand.New(rand.NewPCG(1, 2))
	x, y := make([]byte, 16<<10), make([]byte, 16<<10)
	for i := range x {
		x[i], y[i] = byte(rnd.Uint32()), byte(rnd.Uint32())
	}

	picks := make([]uint32, len(x)/PickGroup-2)
	for _, c := range []struct {
		name string
		do   func()
	}{
		{"PickMaxes", func() { PickMaxes(picks, x) }}, {"Changed", func() { Changed(x, y) }}, {"SameWord", func() { SameWord(x, y) }},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.SetBytes(int64(len(x)))
			b.ReportAllocs()
			for b.Loop() {
				c.do()
			}
		})
	}
}

// TestZlibHeads tries all pairs of bytes.
func TestZlibHeads(t *testing.T) {
	b := make([]byte, 80)
	for x := range 1 << 16 {
		b[40], b[41] = byte(x>>8), byte(x)
		if got, want := ZlibHead(b), zlibHead(b); got != want || IsZlibHead(b[40], b[41]) != (want == 40) {
			t.Fatalf("%04x: at %d, want %d", x, got, want)
		}
	}
}
