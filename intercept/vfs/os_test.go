package vfs

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

func TestWriteAtInPieces(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	f, err := OS{}.Create(path)
	if err != nil {
		t.Fatal(err)
	}

	want, source := make([]byte, 4*writeBytesMax), rand.NewChaCha8([32]byte{})
	for _, w := range []struct{ off, n int }{{0, len(want)}, {1, 3 * writeBytesMax}, {writeBytesMax - 1, 2}, {writeBytesMax, 1}, {5, 0}} {
		p := want[w.off:][:w.n]
		_, _ = source.Read(p)
		if n, err := f.WriteAt(p, int64(w.off)); n != w.n || err != nil {
			t.Fatalf("%+v: wrote %d bytes: %v", w, n, err)
		}
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%+v: the file differs: %v", w, err)
		}
	}

	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if n, err := f.WriteAt(want, 0); n != 0 || err == nil {
		t.Errorf("wrote %d bytes to a closed file: %v", n, err)
	}
}
