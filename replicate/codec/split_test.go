package codec

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"pgregory.net/rapid"
)

// splitContent returns content that needs every kind of element: text, near and far repetition,
// random bytes and runs of one byte.
func splitContent(rnd *rand.Rand, n int) []byte {
	b := make([]byte, 0, n)
	for len(b) < n {
		p := make([]byte, min(n-len(b), 1+rnd.IntN(1<<rnd.IntN(18))))
		switch rnd.IntN(5) {
		case 0:
			fill(rnd, p)
		case 1:
			text(rnd, p)
		case 2:
			for i := range p {
				p[i] = byte(len(b))
			}
		default:
			if len(b) > 0 {
				for i, from := 0, rnd.IntN(len(b)); i < len(p); i++ {
					p[i] = b[from+i%(len(b)-from)]
				}
			}
		}

		b = append(b, p...)
	}

	return b
}

func TestSplit(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.OneOf(rapid.IntRange(0, 300), rapid.IntRange(0, 400000)).Draw(t, "bytes")
		b := splitContent(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 1)), n)
		packed := appendSplit([]byte("before"), b, rapid.Bool().Draw(t, "better"))
		got, err := expandSplit(nil, packed[len("before"):], n)
		if err != nil || !bytes.Equal(got, b) {
			t.Fatalf("%d bytes come back as %d: %v", n, len(got), err)
		}
	})
}

// TestSplitLarge splits the largest column, of one literal and of one copy.
func TestSplitLarge(t *testing.T) {
	b := make([]byte, MaxColumnBytes)
	for _, name := range []string{"zeroes", "random"} {
		got, err := expandSplit(nil, appendSplit(nil, b, false), len(b))
		if err != nil || !bytes.Equal(got, b) {
			t.Fatalf("%s: %v", name, err)
		}
		fill(rand.New(rand.NewPCG(1, 1)), b)
	}
}

func TestSplitRefuses(t *testing.T) {
	b := splitContent(rand.New(rand.NewPCG(1, 2)), 100000)
	packed := appendSplit(nil, b, false)
	for name, src := range map[string][]byte{
		"nothing":                   nil,
		"cut off":                   packed[:len(packed)-1],
		"more":                      append(bytes.Clone(packed), 0),
		"a huge stream":             {0xff, 0xff, 0xff, 0xff, 0x7f},
		"a part of an unknown kind": {1, 1<<partBits | 3, 0, 0, 0, 0},
		"no offset":                 {1, 1 << partBits, 2, 0, 0, 0},
		"no literal":                {1, 1 << partBits, 60 << 2, 0, 0, 0},
	} {
		if _, err := expandSplit(nil, src, len(b)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}

	if _, err := expandSplit(nil, packed, len(b)+1); !errors.Is(err, ErrCorrupt) {
		t.Errorf("another length: %v", err)
	}
}

// FuzzSplit expands hostile columns. The result must be an error or have the requested length.
func FuzzSplit(f *testing.F) {
	for seed := range uint64(4) {
		b := splitContent(rand.New(rand.NewPCG(seed, 2)), 3000)
		f.Add(appendSplit(nil, b, seed%2 == 0), len(b))
	}

	f.Fuzz(func(t *testing.T, src []byte, n int) {
		if n < 0 || n > 1<<20 {
			return
		}

		b, err := expandSplit(nil, src, n)
		if err == nil && len(b) != n {
			t.Fatalf("%d bytes, want %d", len(b), n)
		}
		if err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}

		again, err := expandSplit(nil, appendSplit(nil, src, n%2 == 0), len(src))
		if err != nil || !bytes.Equal(again, src) {
			t.Fatalf("%d bytes come back as %d: %v", len(src), len(again), err)
		}
	})
}
