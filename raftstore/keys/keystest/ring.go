package keystest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/weirstor/weir/raftstore/keys"
)

// File writes a wrapping key made of one hexadecimal digit, and returns its path.
func File(tb testing.TB, digit string) string {
	tb.Helper()
	path := filepath.Join(tb.TempDir(), "wrapping.key")
	if err := os.WriteFile(path, []byte(strings.Repeat(digit, 2*keys.KeyBytes)+"\n"), 0o600); err != nil {
		tb.Fatal(err)
	}
	return path
}

// Ring opens the ring in dir, which encrypts and is wrapped by a key file.
func Ring(tb testing.TB, fsys vfs.FS, dir string) *keys.Ring {
	tb.Helper()
	w, err := keys.OpenFile(File(tb, "5"))
	if err != nil {
		tb.Fatal(err)
	}
	r, err := keys.Open(tb.Context(), dir, keys.Options{FS: fsys, Wrapper: w, Encrypt: true})
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

// Grep fails the test if a file below dir holds the text.
func Grep(tb testing.TB, fsys vfs.FS, dir, text string) {
	tb.Helper()
	for name, b := range files(tb, fsys, dir) {
		if i := strings.Index(b, text); i >= 0 {
			tb.Errorf("%s holds %.20q in the clear, at %d", name, text, i)
		}
	}
}

// Holds reports whether a file below dir holds the text.
func Holds(tb testing.TB, fsys vfs.FS, dir, text string) bool {
	tb.Helper()
	for _, b := range files(tb, fsys, dir) {
		if strings.Contains(b, text) {
			return true
		}
	}
	return false
}

// files reads every file below dir; there must be one. A node may be at work there: what it removes
// or renames meanwhile is left out.
func files(tb testing.TB, fsys vfs.FS, dir string) map[string]string {
	tb.Helper()
	out := map[string]string{}
	readBelow(tb, fsys, dir, out)
	if len(out) == 0 {
		tb.Fatalf("no file below %s", dir)
	}
	return out
}

func readBelow(tb testing.TB, fsys vfs.FS, dir string, out map[string]string) {
	tb.Helper()
	names, err := fsys.List(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		tb.Fatal(err)
	}

	for _, name := range names {
		path := fsys.PathJoin(dir, name)
		info, err := fsys.Stat(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			tb.Fatal(err)
		}

		if info.IsDir() {
			readBelow(tb, fsys, path, out)
			continue
		}

		f, err := fsys.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			tb.Fatal(err)
		}

		b, err := io.ReadAll(f)
		if err := errors.Join(err, f.Close()); err != nil {
			tb.Fatalf("%s: %v", path, err)
		}

		out[path] = string(b)
	}
}
