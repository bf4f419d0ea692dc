package durable

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// entries returns the names in dir and the modes of its files.
func entries(t *testing.T, dir string) map[string]os.FileMode {
	t.Helper()
	list, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	modes := make(map[string]os.FileMode)
	for _, e := range list {
		info, err := e.Info()
		if err != nil {
			t.Fatal(err)
		}
		modes[e.Name()] = info.Mode()
	}

	return modes
}

func TestReplace(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	for _, want := range []string{"first", "second, longer", ""} {
		if err := Replace(path, []byte(want)); err != nil {
			t.Fatal(err)
		}
		if got := read(t, path); got != want {
			t.Errorf("holds %q, want %q", got, want)
		}
	}

	if m := entries(t, dir); len(m) != 1 || m["f"] != OwnerOnly {
		t.Errorf("the folder has %v, want f alone, for its owner alone", m)
	}
}

// If writing the new content fails, the file is unchanged and no temporary file remains.
func TestReplaceFails(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "f")
	if err := Replace(path, []byte("old")); err != nil {
		t.Fatal(err)
	}

	broken := errors.New("no more content")
	err := ReplaceWith(path, ForAll, func(w io.Writer) error {
		_, err := io.WriteString(w, "half of")
		return errors.Join(err, broken)
	})
	if !errors.Is(err, broken) {
		t.Errorf("error %v, want %v", err, broken)
	}
	if got := read(t, path); got != "old" {
		t.Errorf("holds %q, want what it had before", got)
	}
	if m := entries(t, dir); len(m) != 1 {
		t.Errorf("the folder has %v, want f alone", m)
	}
	if err := Replace(filepath.Join(dir, "absent", "f"), nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("in a folder that is not there: %v", err)
	}
}

func TestCreate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	if err := Create(path, OwnerOnly, []byte("a")); err != nil {
		t.Fatal(err)
	}
	if err := Create(path, OwnerOnly, []byte("b")); !errors.Is(err, os.ErrExist) {
		t.Errorf("creating twice: %v", err)
	}
	if got := read(t, path); got != "a" {
		t.Errorf("holds %q, want what it was created with", got)
	}
}

func TestRename(t *testing.T) {
	dir := t.TempDir()
	for _, d := range []string{"a", "b"} {
		if err := os.Mkdir(filepath.Join(dir, d), 0o700); err != nil {
			t.Fatal(err)
		}
	}

	if err := Replace(filepath.Join(dir, "a", "f"), []byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := Rename(filepath.Join(dir, "a", "f"), filepath.Join(dir, "b", "g")); err != nil {
		t.Fatal(err)
	}
	if err := Rename(filepath.Join(dir, "b"), filepath.Join(dir, "c")); err != nil {
		t.Fatal(err)
	}
	if got := read(t, filepath.Join(dir, "c", "g")); got != "x" {
		t.Errorf("holds %q", got)
	}
}
