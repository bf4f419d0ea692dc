package keys

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestShare exports keys from one ring to another, which decrypts with them but never encrypts. A
// replaced wrapping key makes the copy stale, an unknown one is reported, and a different key under
// the same name is refused.
func TestShare(t *testing.T) {
	first, next, foreign := keyFile(t, 1), keyFile(t, 2), keyFile(t, 3)
	g := newGroup()
	a := openRing(t, vfs.NewMem(), first)
	s := encrypter(t, a, g)
	text := s.Encrypt(nil, []byte("text"), []byte("here"))

	shared, err := a.Export(s.Key())
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name    string
		wrapper Wrapper
		older   []Wrapper
		stale   bool
	}{{"the same wrapping key", first, nil, false}, {"a newer one", next, []Wrapper{first}, true}} {
		fsys := vfs.NewMem()
		b := openRing(t, fsys, c.wrapper, c.older...)
		for range 2 {
			if stale, err := b.Import(t.Context(), shared); err != nil || stale != c.stale {
				t.Fatalf("%s: stale %v, %v", c.name, stale, err)
			}
		}

		b = openRing(t, fsys, c.wrapper)
		if got, err := b.Open(text, []byte("here")); err != nil || string(got) != "text" {
			t.Errorf("%s: %q, %v", c.name, got, err)
		}
		if own := encrypter(t, b, g); own.Key() == s.Key() {
			t.Errorf("%s: a key of another ring seals", c.name)
		}

		again, err := b.Export(s.Key())
		if err != nil {
			t.Fatal(err)
		}
		if stale, err := openRing(t, vfs.NewMem(), c.wrapper).Import(t.Context(), again); err != nil || stale {
			t.Errorf("%s: handed on: stale %v, %v", c.name, stale, err)
		}
	}

	_, err = openRing(t, vfs.NewMem(), foreign).Import(t.Context(), shared)
	if !errors.Is(err, ErrKey) || !strings.Contains(err.Error(), g.String()) || !strings.Contains(err.Error(), first.fingerprint().String()) {
		t.Errorf("with a foreign wrapping key: %v", err)
	}
	if _, err := (*Ring)(nil).Import(t.Context(), shared); !errors.Is(err, ErrKey) {
		t.Errorf("without a ring: %v", err)
	}
	if _, err := a.Export(ID{1}); !errors.Is(err, ErrKey) {
		t.Errorf("a key that is not there: %v", err)
	}

	e := entry{group: newGroup(), id: s.Key()}
	if e, err = wrapping(t.Context(), first, e, make([]byte, KeyBytes)); err != nil {
		t.Fatal(err)
	}

	for _, b := range [][]byte{encodeRing([]entry{e}), encodeRing(nil), encodeRing([]entry{e, e}), shared[:len(shared)-1], nil, make([]byte, exportBytesMax+1)} {
		if _, err := a.Import(t.Context(), b); !errors.Is(err, ErrRing) {
			t.Errorf("%d bytes: %v", len(b), err)
		}
	}
}

// saltedCommand returns a command that wraps by prefixing salt, and unwraps only keys with that
// prefix.
func saltedCommand(t *testing.T, salt string) *Command {
	return script(t, fmt.Sprintf(`if [ "$2" = wrap ]; then printf '%%s' %s; cat; else b=$(head -c 3); [ "$b" = %s ] || exit 1; cat; fi`, salt, salt))
}

// TestOlderCommand replaces the wrapping command. The ring cannot distinguish the two; it opens
// with both, and then with the new one alone.
func TestOlderCommand(t *testing.T) {
	fsys, g := vfs.NewMem(), newGroup()
	one, two := saltedCommand(t, "one"), saltedCommand(t, "two")
	text := encrypter(t, openRing(t, fsys, one), g).Encrypt(nil, []byte("text"), nil)
	openRing(t, fsys, two, one)
	if got, err := openRing(t, fsys, two).Open(text, nil); err != nil || string(got) != "text" {
		t.Errorf("%q, %v", got, err)
	}
}

// TestShareCommand replaces the wrapping command. The old command's copies are stale, although they
// do not identify their command.
func TestShareCommand(t *testing.T) {
	old, next := saltedCommand(t, "old"), saltedCommand(t, "new")
	a := openRing(t, vfs.NewMem(), old)
	s := encrypter(t, a, newGroup())
	shared, err := a.Export(s.Key())
	if err != nil {
		t.Fatal(err)
	}

	b := openRing(t, vfs.NewMem(), next, old)
	for range 2 {
		if stale, err := b.Import(t.Context(), shared); err != nil || !stale {
			t.Fatalf("stale %v, %v", stale, err)
		}
	}

	again, err := b.Export(s.Key())
	if err != nil {
		t.Fatal(err)
	}
	if stale, err := b.Import(t.Context(), again); err != nil || stale {
		t.Errorf("wrapped again: stale %v, %v", stale, err)
	}
}

// TestShareCrash crashes the process and the machine at every operation of a key import. Every
// imported key must remain usable.
func TestShareCrash(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	w := keyFile(t, 1)
	a := openRing(t, vfs.NewMem(), w)
	var shared, encrypted [][]byte
	for range 3 {
		s := encrypter(t, a, newGroup())
		b, err := a.Export(s.Key())
		if err != nil {
			t.Fatal(err)
		}
		shared, encrypted = append(shared, b), append(encrypted, s.Encrypt(nil, []byte("text"), nil))
	}

	rec, done := durabletest.New(t, seed), 0
	rec.See = func() any { return done }
	rec.Start()

	r := openRing(t, rec, w)
	for _, b := range shared {
		if _, err := r.Import(t.Context(), b); err != nil {
			t.Fatal(err)
		}
		done++
	}

	for _, c := range rec.Stop() {
		r := openRing(t, c.FS, w)
		for n, text := range encrypted[:c.Seen.(int)] {
			if got, err := r.Open(text, nil); err != nil || !bytes.Equal(got, []byte("text")) {
				t.Fatalf("crash at %d, text %d: %q, %v", c.Op, n, got, err)
			}
		}
	}
}

// FuzzImport checks that a ring never accepts a key that its wrapper did not wrap.
func FuzzImport(f *testing.F) {
	w := keyFile(f, 1)
	a := openRing(f, vfs.NewMem(), w)
	s, err := a.Encrypter(f.Context(), newGroup())
	if err != nil {
		f.Fatal(err)
	}

	b, err := a.Export(s.Key())
	if err != nil {
		f.Fatal(err)
	}

	f.Add(b)
	f.Add(encodeRing(nil))

	f.Fuzz(func(t *testing.T, b []byte) {
		r := openRing(t, vfs.NewMem(), w)
		if _, err := r.Import(t.Context(), b); err == nil && (len(r.List()) != 1 || r.List()[0].Active) {
			t.Fatalf("%d bytes gave keys %+v", len(b), r.List())
		}
	})
}
