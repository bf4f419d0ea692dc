package deflate

import (
	"bytes"
	"compress/flate"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// gzipped returns the deflate stream that the system's gzip produces for b.
func gzipped(t *testing.T, b []byte, level int) []byte {
	cmd := exec.Command("gzip", fmt.Sprint(-level))
	cmd.Stdin = bytes.NewReader(b)
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return out[10 : len(out)-8]
}

// eachSlice cuts the stream z into slices with the sizes that next returns, and rebuilds each with
// a second Rebuilder. It returns the recipes.
func eachSlice(t *testing.T, z, content []byte, next func() int) (recipes [][]byte) {
	t.Helper()
	var r Reader
	var all []byte
	ours, theirs, level := NewRebuilder(), NewRebuilder(), 0
	for len(z) > 0 {
		in := z[:min(len(z), next())]
		z = z[len(in):]
		r.Cut()

		if n, s := r.Feed(in); n != len(in) || s == Broken || (s == Ended) != (len(z) == 0) {
			t.Fatalf("%d bytes before the end: status %d after %d of %d", len(z), s, n, len(in))
		}

		b, history := r.Content()
		if all = append(all, b[history:]...); r.Pending() >= len(in) {
			continue
		}

		var recipe []byte
		want := in[:len(in)-r.Pending()]
		recipe, level = ours.Describe(&r, want, level)
		if got, err := theirs.Rebuild(recipe, b, len(want)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes before the end: a recipe of %d bytes does not make the %d: %v", len(z), len(recipe), len(want), err)
		}

		recipes = append(recipes, recipe)
	}

	if !bytes.Equal(all, content) {
		t.Fatal("the content differs")
	}
	return recipes
}

// TestGzip reproduces gzip's streams, both whole from a recipe of a few bytes and cut anywhere.
func TestGzip(t *testing.T) {
	in, rnd := inputs(), rand.New(rand.NewPCG(1, 2))
	text := slices.Concat(in["prose 65800"], in["digits 66000"], in["mixed"])
	all := slices.Concat(in["prose 32767"], in["bytes 66000"], in["prose 32767"]) // with a stored block
	for _, level := range []int{1, 6, 9} {
		z := gzipped(t, text, level)
		if n := len(eachSlice(t, z, text, func() int { return len(z) })[0]); n > 40 {
			t.Errorf("level %d: a recipe of %d bytes", level, n)
		}
		eachSlice(t, gzipped(t, all, level), all, func() int { return 1 + rnd.IntN(20000) })
	}
}

// TestEveryCut cuts blocks of each type after each of their bytes.
func TestEveryCut(t *testing.T) {
	in := inputs()
	for blockType, b := range [][]byte{in["bytes 300"], in["four"], in["digits 300"]} {
		z := NewCompressor().Append(nil, b, 6)
		if int(z[0]>>1&3) != blockType {
			t.Fatalf("block of type %d, want %d", z[0]>>1&3, blockType)
		}
		eachSlice(t, z, b, func() int { return 1 })
	}
}

// TestRecipesStay pins the meaning of recipes with history, a stored block and a correction,
// because stored packs depend on it.
func TestRecipesStay(t *testing.T) {
	content, m, h := inputs()["prose 65800"], NewRebuilder(), sha256.New()
	for level := byte(1); level <= 9; level++ {
		recipe := append(binary.AppendUvarint([]byte{level | 3<<4, 1}, windowSize), 2, 9, 0, typeStored<<1, 100, 100, typeDynamic<<1|formDerived|formRest)
		_, _ = m.Rebuild(recipe, content, len(content)) // to learn the length
		out, err := m.Rebuild(recipe, content, len(m.blocks.out)-1)
		if err != nil {
			t.Fatal(err)
		}
		h.Write(out)
	}

	if got := fmt.Sprintf("%x", h.Sum(nil)); got != "0defa218095992705a5c0efba4c8eda0ad0ea1a66a542cdd5b5efc20ca7e1536" {
		t.Errorf("digest is %s", got)
	}
}

// A stream with a padding bit set in its last byte has the same content but gets no recipe.
func TestNoRecipe(t *testing.T) {
	z := NewCompressor().Append(nil, []byte("abca"), 6)
	z[len(z)-1] |= 0x80
	var r Reader
	if _, s := r.Feed(z); s != Ended {
		t.Fatalf("status %d", s)
	}
	if recipe, _ := NewRebuilder().Describe(&r, z, 0); recipe != nil {
		t.Errorf("recipe %x", recipe)
	}
}

func TestStepsAreBounded(t *testing.T) {
	content := inputs()["bits 66000"]
	_, err := NewRebuilder().Rebuild([]byte{9, 0, 0, 0, typeFixed<<1 | formRest}, content, 4000)
	if err == nil || !strings.Contains(err.Error(), "steps") {
		t.Errorf("error is %v", err)
	}
}

// FuzzMake runs arbitrary recipes. There must be no panic, and earlier calls must not affect the
// result.
func FuzzMake(f *testing.F) {
	content := inputs()["digits 300"]
	z, m := NewCompressor().Append(nil, content, 1), NewRebuilder()
	for _, n := range []int{80, len(z)} {
		var r Reader
		r.Feed(z[:n])
		recipe, _ := m.Describe(&r, z[:n-r.Pending()], 9)
		f.Add(recipe, r.content, uint16(n-r.Pending()))
	}

	f.Fuzz(func(t *testing.T, recipe, content []byte, n uint16) {
		got, err := m.Rebuild(recipe, content, int(n))
		if err != nil {
			return
		}
		if want, err := NewRebuilder().Rebuild(recipe, content, int(n)); err != nil || len(got) != int(n) || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes of %d, and others from a new Maker: %v", len(got), n, err)
		}
	})
}

// FuzzReader reads arbitrary input in two slices. There must be no panic, and the content must
// match the standard library's.
func FuzzReader(f *testing.F) {
	for _, b := range inputs() {
		if len(b) <= 300 {
			f.Add(NewCompressor().Append(nil, b, 6), uint16(30))
		}
	}

	m := NewRebuilder()
	f.Fuzz(func(t *testing.T, z []byte, cut uint16) {
		var r Reader
		var got []byte
		z = z[:min(len(z), 4096)]
		for _, in := range [][]byte{z[:min(len(z), int(cut))], z[min(len(z), int(cut)):]} {
			r.Cut()
			n, s := r.Feed(in)
			m.Describe(&r, in[:max(0, n-r.Pending())], 0)
			if got = append(got, r.content[r.history:]...); s == Broken {
				return
			} else if s == Ended {
				break
			}
		}

		if want, err := io.ReadAll(flate.NewReader(bytes.NewReader(z))); err == nil && !bytes.Equal(got, want) {
			t.Fatalf("%d bytes, the standard library has %d others", len(got), len(want))
		}
	})
}
