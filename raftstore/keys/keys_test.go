package keys

import (
	"bytes"
	"encoding/hex"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/ident"
	"go.uber.org/goleak"

	"github.com/weirstor/weir/tests/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func newGroup() ident.GroupID { return ident.GroupID{UUID: ident.NewUUID()} }

// keyFile writes a wrapping key of one repeated byte and opens it.
func keyFile(tb testing.TB, fill byte) *File {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "wrapping.key")
	if err := os.WriteFile(path, []byte(hex.EncodeToString(bytes.Repeat([]byte{fill}, KeyBytes))+"\n"), 0o600); err != nil {
		tb.Fatal(err)
	}
	f, err := OpenFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	return f
}

func openRing(tb testing.TB, fs vfs.FS, w Wrapper, older ...Wrapper) *Ring {
	tb.Helper()
	r, err := Open(tb.Context(), "keys", Options{FS: fs, Wrapper: w, Older: older, Encrypt: true})
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

func encrypter(tb testing.TB, r *Ring, g ident.GroupID) *Encrypter {
	tb.Helper()
	s, err := r.Encrypter(tb.Context(), g)
	if err != nil || s == nil {
		tb.Fatalf("sealer %v, %v", s, err)
	}
	return s
}

// TestVectors checks the C2SP XAES-256-GCM test vectors.
func TestVectors(t *testing.T) {
	for _, c := range []struct {
		key  byte
		with string
		want string
	}{
		{1, "", "ce546ef63c9cc60765923609b33a9a1974e96e52daf2fcf7075e2271"},
		{3, "c2sp.org/XAES-256-GCM", "986ec1832593df5443a179437fd083bf3fdb41abd740a21f71eb769d"},
	} {
		s, err := newSecret(bytes.Repeat([]byte{c.key}, KeyBytes))
		if err != nil {
			t.Fatal(err)
		}

		nonce := []byte("ABCDEFGHIJKLMNOPQRSTUVWX")
		got := s.encryptWith(slices.Clone(nonce), nonce, []byte("XAES-256-GCM"), []byte(c.with))
		if hex.EncodeToString(got[nonceBytes:]) != c.want {
			t.Errorf("key %d: %x, want %s", c.key, got[nonceBytes:], c.want)
		}
		if plain, err := s.open(got, []byte(c.with)); err != nil || string(plain) != "XAES-256-GCM" {
			t.Errorf("opened: %q, %v", plain, err)
		}
	}
}

func TestEncryptOpen(t *testing.T) {
	fs := vfs.NewMem()
	r := openRing(t, fs, keyFile(t, 7))
	a, b := newGroup(), newGroup()
	for _, size := range []int{0, 1, 4096, 8 << 20} {
		text := bytes.Repeat([]byte("x"), size)
		encrypted := encrypter(t, r, a).Encrypt(nil, text, []byte("here"))
		if len(encrypted) != size+Overhead || size > 4 && bytes.Contains(encrypted, text[:4]) {
			t.Fatalf("%d bytes sealed to %d", size, len(encrypted))
		}

		got, err := r.Open(encrypted, []byte("here"))
		if err != nil || !bytes.Equal(got, text) {
			t.Fatalf("opened %d bytes, %v", len(got), err)
		}
		if _, err := r.Open(encrypted, []byte("there")); !errors.Is(err, ErrDamaged) {
			t.Errorf("opened elsewhere: %v", err)
		}

		for _, i := range []int{1, 20, encryptedFixed, len(encrypted) - 1} {
			encrypted[i]++
			if _, err := r.Open(encrypted, []byte("here")); !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrKey) {
				t.Errorf("byte %d changed: %v", i, err)
			}
			encrypted[i]--
		}
	}

	if encrypter(t, r, a).Key() == encrypter(t, r, b).Key() {
		t.Error("two groups share a data key")
	}

	one := encrypter(t, r, a).Encrypt(nil, []byte("same"), nil)
	if bytes.Equal(one, encrypter(t, r, a).Encrypt(nil, []byte("same"), nil)) {
		t.Error("a nonce was used twice")
	}
}

// TestRotation gives a group a new data key, then replaces the key file. No encrypted data has to
// be rewritten.
func TestRotation(t *testing.T) {
	fs, old, next := vfs.NewMem(), keyFile(t, 1), keyFile(t, 2)
	r := openRing(t, fs, old)
	g := newGroup()
	first := encrypter(t, r, g)
	encrypted := [][]byte{first.Encrypt(nil, []byte("first"), nil)}

	if _, err := r.Rotate(t.Context(), g); err != nil {
		t.Fatal(err)
	}
	if encrypter(t, r, g).Key() == first.Key() {
		t.Fatal("the data key is still the old one")
	}

	encrypted = append(encrypted, encrypter(t, r, g).Encrypt(nil, []byte("second"), nil))
	for _, step := range []struct {
		w     Wrapper
		older []Wrapper
	}{{old, nil}, {next, []Wrapper{old}}, {next, nil}} {
		r = openRing(t, fs, step.w, step.older...)
		for i, want := range []string{"first", "second"} {
			if got, err := r.Open(encrypted[i], nil); err != nil || string(got) != want {
				t.Errorf("%s: %q, %v", step.w, got, err)
			}
		}
		if n := len(r.List()); n != 2 {
			t.Errorf("%d keys", n)
		}
	}

	_, err := Open(t.Context(), "keys", Options{FS: fs, Wrapper: old})
	if !errors.Is(err, ErrKey) || !strings.Contains(err.Error(), g.String()) || !strings.Contains(err.Error(), first.Key().String()) {
		t.Errorf("the old key file still opens the ring, or group and key are not named: %v", err)
	}
}

// Open rejects a wrong key with an error that names the group and key, and does not report damage.
func TestWrongKeys(t *testing.T) {
	fs := vfs.NewMem()
	r := openRing(t, fs, keyFile(t, 1))
	g := newGroup()
	id := encrypter(t, r, g).Key()
	encrypted := encrypter(t, r, g).Encrypt(nil, []byte("text"), nil)

	for name, w := range map[string]Wrapper{"no key": nil, "another key file": keyFile(t, 2)} {
		_, err := Open(t.Context(), "keys", Options{FS: fs, Wrapper: w})
		if !errors.Is(err, ErrKey) || !strings.Contains(err.Error(), g.String()) || !strings.Contains(err.Error(), id.String()) {
			t.Errorf("%s: %v", name, err)
		}
		if errors.Is(err, ErrRing) || errors.Is(err, ErrDamaged) {
			t.Errorf("%s looks like damage: %v", name, err)
		}
	}

	for name, other := range map[string]*Ring{"no ring": nil, "an empty ring": openRing(t, vfs.NewMem(), keyFile(t, 1))} {
		_, err := other.Open(encrypted, nil)
		if !errors.Is(err, ErrKey) || errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), g.String()) || !strings.Contains(err.Error(), id.String()) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestKeyFiles(t *testing.T) {
	dir := t.TempDir()
	for name, c := range map[string]struct {
		content string
		mode    os.FileMode
		ok      bool
	}{
		"hex":    {strings.Repeat("ab", 32) + "\n", 0o600, true},
		"bytes":  {strings.Repeat("\x80", 32), 0o440, true},
		"short":  {"abcd", 0o600, false},
		"text":   {strings.Repeat("no", 32), 0o600, false},
		"public": {strings.Repeat("ab", 32), 0o644, false},
	} {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenFile(path); (err == nil) != c.ok || err != nil && (!errors.Is(err, ErrKey) || !strings.Contains(err.Error(), path)) {
			t.Errorf("%s: %v", name, err)
		}
	}

	if _, err := OpenFile(filepath.Join(dir, "absent")); !errors.Is(err, ErrKey) || !errors.Is(err, os.ErrNotExist) {
		t.Errorf("absent: %v", err)
	}
}

// script makes a wrapping command out of a shell script.
func script(t *testing.T, text string) *Command {
	t.Helper()
	path := filepath.Join(t.TempDir(), "hook")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o700); err != nil {
		t.Fatal(err)
	}
	c, err := NewCommand([]string{path, "an argument"})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestCommand(t *testing.T) {
	hook := script(t, `[ "$1" = "an argument" ] && [ -n "$WEIR_GROUP" ] && [ -n "$WEIR_KEY" ] || exit 1
case $2 in wrap) echo encrypted; od -An -v -tx1;; unwrap) read head; xxd -r -p;; esac`)
	if _, err := os.Stat("/usr/bin/xxd"); err != nil {
		hook = script(t, `case $2 in wrap) printf x; cat;; unwrap) head -c 1 >/dev/null; cat;; esac`)
	}

	fs := vfs.NewMem()
	r := openRing(t, fs, hook)
	g := newGroup()
	encrypted := encrypter(t, r, g).Encrypt(nil, []byte("text"), nil)
	if got, err := openRing(t, fs, hook).Open(encrypted, nil); err != nil || string(got) != "text" {
		t.Errorf("%q, %v", got, err)
	}

	for name, text := range map[string]string{
		"refuses":     "echo the service is away >&2; exit 3",
		"says little": "cat >/dev/null",
		"says much":   "cat >/dev/null; head -c 100000 /dev/zero",
		"another key": "cat >/dev/null; head -c 32 /dev/zero",
	} {
		var log strings.Builder
		c := script(t, text)
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))

		_, err := Open(t.Context(), "keys", Options{FS: fs, Wrapper: c})
		if !errors.Is(err, ErrKey) || !strings.Contains(err.Error(), g.String()) {
			t.Errorf("%s: %v", name, err)
		}
		if strings.Contains(err.Error()+log.String(), "an argument") || strings.Contains(err.Error(), "the service is away") {
			t.Errorf("%s: arguments or output are given away: %v\n%s", name, err, &log)
		}
		if name == "refuses" && !strings.Contains(log.String(), "the service is away") {
			t.Errorf("the command's complaint is not in the log: %s", &log)
		}
		if name == "says much" && !strings.Contains(err.Error(), "bytes or more") {
			t.Errorf("output without bound is taken: %v", err)
		}
	}

	// A command that wraps but cannot unwrap must not create a key that is lost at once.
	r = openRing(t, vfs.NewMem(), script(t, `cat >/dev/null; echo gone`))
	if _, err := r.Encrypter(t.Context(), g); !errors.Is(err, ErrKey) {
		t.Errorf("a key was made that cannot be unwrapped: %v", err)
	}
}

// A damaged ring is read from its copy and rewritten. If both are damaged, the error says so.
func TestDamagedRing(t *testing.T) {
	for _, bad := range [][]string{{ringName}, {copyName}, {ringName, copyName}} {
		fs, w := vfs.NewMem(), keyFile(t, 1)
		r := openRing(t, fs, w)
		encrypted := encrypter(t, r, newGroup()).Encrypt(nil, []byte("text"), nil)

		for _, name := range bad {
			f, err := fs.OpenReadWrite("keys/"+name, "test")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteAt([]byte{1}, 40); err != nil {
				t.Fatal(err)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
		}

		r, err := Open(t.Context(), "keys", Options{FS: fs, Wrapper: w})
		if len(bad) == 2 {
			if !errors.Is(err, ErrRing) {
				t.Errorf("both damaged: %v", err)
			}
			continue
		}

		if err != nil {
			t.Fatal(err)
		}
		if got, err := r.Open(encrypted, nil); err != nil || string(got) != "text" {
			t.Errorf("%v damaged: %q, %v", bad, got, err)
		}

		for _, name := range []string{ringName, copyName} {
			if _, err := r.read(name); err != nil {
				t.Errorf("%v damaged: %s was not mended: %v", bad, name, err)
			}
		}
	}
}

// TestCrash crashes the process and the machine at every operation while keys are created and
// rewrapped. Data encrypted with any key that Encrypter returned must remain readable.
func TestCrash(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	old, next := keyFile(t, 1), keyFile(t, 2)
	rec := durabletest.New(t, seed)
	var encrypted [][]byte
	rec.See = func() any { return len(encrypted) }
	rec.Start()

	r := openRing(t, rec, old)
	for range 3 {
		g := newGroup()
		encrypted = append(encrypted, encrypter(t, r, g).Encrypt(nil, []byte("text"), nil))
		if _, err := r.Rotate(t.Context(), g); err != nil {
			t.Fatal(err)
		}
	}

	openRing(t, rec, next, old)

	for _, c := range rec.Stop() {
		r, err := Open(t.Context(), "keys", Options{FS: c.FS, Wrapper: next, Older: []Wrapper{old}})
		if err != nil {
			t.Fatalf("crash at %d: %v", c.Op, err)
		}
		for n, text := range encrypted[:c.Seen.(int)] {
			if got, err := r.Open(text, nil); err != nil || string(got) != "text" {
				t.Fatalf("crash at %d, text %d: %q, %v", c.Op, n, got, err)
			}
		}
	}
}

func TestParseID(t *testing.T) {
	id := ID{1, 2, 3, 4, 5, 6, 7, 255}
	if got, err := ParseID(id.String()); err != nil || got != id {
		t.Errorf("%v, %v", got, err)
	}
	for _, s := range []string{"", "01", "zz02030405060708"} {
		if _, err := ParseID(s); err == nil {
			t.Errorf("%q is taken", s)
		}
	}
}

func FuzzRing(f *testing.F) {
	f.Add([]byte{})
	f.Add(encodeRing(nil))

	f.Add(encodeRing([]entry{{
		group:   newGroup(),
		id:      ID{1},
		active:  true,
		kind:    byFile,
		by:      ID{2},
		wrapped: []byte("abc"),
	},
		{kind: byCommand, wrapped: make([]byte, 300)}}))

	f.Fuzz(func(t *testing.T, b []byte) {
		entries, err := decodeRing(b)
		if err != nil {
			if !errors.Is(err, ErrRing) && !errors.Is(err, ErrVersion) {
				t.Fatalf("error of another kind: %v", err)
			}
			fixed := encodeRing(nil)
			if len(b) > len(fixed) { // try again with a valid checksum
				fixed = append(append([]byte(nil), b[:len(b)-4]...), 0, 0, 0, 0)
				if _, err := decodeRing(withSum(fixed)); err == nil {
					return
				}
			}
			return
		}

		if again, err := decodeRing(encodeRing(entries)); err != nil || len(again) != len(entries) {
			t.Fatalf("%d keys become %d: %v", len(entries), len(again), err)
		}
	})
}

func FuzzOpen(f *testing.F) {
	r, err := Open(f.Context(), "keys", Options{FS: vfs.NewMem(), Wrapper: keyFile(f, 1), Encrypt: true})
	if err != nil {
		f.Fatal(err)
	}

	encrypted := encrypter(f, r, newGroup()).Encrypt(nil, []byte("the only text"), nil)
	f.Add(encrypted)
	f.Add(encrypted[:Overhead])
	f.Add([]byte{encryptedVersion})

	f.Fuzz(func(t *testing.T, b []byte) {
		got, err := r.Open(b, nil)
		if err == nil && !bytes.Equal(b, encrypted) {
			t.Fatalf("forged: %q", got)
		}
	})
}
