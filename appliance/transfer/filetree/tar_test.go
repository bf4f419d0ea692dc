package filetree

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

// letters is Content that consists of the letter x.
type letters struct{}

func (letters) ReadAt(p []byte, _ int64) error {
	for n := copy(p, "x"); n < len(p); {
		n += copy(p[n:], p[:n])
	}
	return nil
}

func encode(t testing.TB, entries ...Entry) []byte {
	t.Helper()
	var b bytes.Buffer
	w := NewWriter(&b)
	for _, e := range entries {
		if err := w.Add(e, letters{}); err != nil {
			t.Fatal(err)
		}
	}

	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

var sample = []Entry{
	{Path: "top", Type: Dir, Mode: 0o1777, Modified: time.Unix(-2, 5), Accessed: time.Unix(1<<34, 0)},
	{
		Path:     "top/caf\xe9" + strings.Repeat("n", 200),
		Type:     File,
		UID:      1<<32 - 2,
		GID:      7,
		Modified: time.Unix(9, 0),
		Size:     3,
		Data:     []target.Range{{Len: 3}},
	},
	{
		Path:     "top/sparse",
		Type:     File,
		Modified: time.Unix(9, 1),
		Size:     9000,
		Data:     []target.Range{{Off: 512, Len: 512}, {Off: 4096, Len: 1024}},
		Xattrs:   []fs.Xattr{{Name: "user.a=%3D", Value: []byte("\n=\x00")}},
	},
	{Path: "top/link", Type: Symlink, Link: strings.Repeat("t", 101), Modified: time.Unix(1<<40, 0)},
	{Path: "top/device", Type: BlockDevice, Major: 4095, Minor: 1<<20 - 1, Modified: time.Unix(0, 0)},
}

// Reader and archive/tar both read what Writer writes.
func TestRoundTrip(t *testing.T) {
	archive := encode(t, sample...)
	own, standard := NewReader(bytes.NewReader(archive)), tar.NewReader(bytes.NewReader(archive))
	for _, want := range sample {
		if got, err := own.Next(); err != nil || !reflect.DeepEqual(*got, want) {
			t.Fatalf("got %+v, %v; want %+v", got, err, want)
		}
		h, err := standard.Next()
		if err != nil || h.Name != want.Path || h.Size != want.Size || h.Linkname != want.Link || !h.ModTime.Equal(want.Modified) || uint32(h.Uid) != want.UID {
			t.Fatalf("archive/tar got %+v, %v; want %+v", h, err, want)
		}
		if b, err := io.ReadAll(standard); err != nil || int64(bytes.Count(b, []byte("x"))) != want.dataBytes() {
			t.Errorf("archive/tar read %q of %q: %v", b, want.Path, err)
		}
	}

	if e, err := own.Next(); e != nil || err != nil {
		t.Errorf("got %+v, %v at the end", e, err)
	}
}

func TestRecordLengths(t *testing.T) {
	for n := range 1100 {
		h, d := &header{}, &decoder{}
		h.record("path", strings.Repeat("n", n))
		if d.records(string(h.records)); d.err != nil || len(d.entry.Path) != n {
			t.Fatalf("a value of %d bytes is read as %d: %v", n, len(d.entry.Path), d.err)
		}
	}
}

func TestTruncatedArchiveIsAnError(t *testing.T) {
	archive := encode(t, sample...)
	for n := 0; n < len(archive); n += 64 {
		if _, err := Copy(io.Discard, bytes.NewReader(archive[:n])); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the first %d of %d bytes give %v", n, len(archive), err)
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add(encode(f, sample...))
	f.Fuzz(func(t *testing.T, archive []byte) {
		r := NewReader(bytes.NewReader(archive))
		for e, _ := r.Next(); e != nil; e, _ = r.Next() {
			for _, part := range e.Data {
				if part.Off < 0 || part.Len <= 0 || part.End() > e.Size {
					t.Fatalf("%+v lies outside a file of %d bytes", part, e.Size)
				}
			}
		}
	})
}
