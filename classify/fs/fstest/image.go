package fstest

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// FileView adapts a file to fs.View.
type FileView struct{ File *os.File }

// ReadAt implements fs.View. Bytes beyond the end of the file read as zeroes.
func (v FileView) ReadAt(p []byte, off int64) error {
	n, err := v.File.ReadAt(p, off)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}

// Open opens an image for reading and closes it when the test ends.
func Open(t testing.TB, path string) FileView {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return FileView{f}
}

// Empty makes a sparse file of size bytes and returns its path.
func Empty(t testing.TB, size int64) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "image")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
	return path
}

// Tool runs a program from the named Debian package and returns its output. It calls
// testenv.Missing if the program is not installed.
func Tool(t testing.TB, debian, name string, args ...string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		testenv.Missing(t, "needs %s of the Debian package %s", name, debian)
	}

	out, err := exec.Command(path, args...).CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("%s: %v", name, err)
	} else if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}

	return string(out)
}
