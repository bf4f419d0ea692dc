//weir:race-soak-only
package importer

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"pgregory.net/rapid"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patchwork is a source that reports its extents in irregular pieces.
type patchwork struct {
	content []byte
	cuts    []int64 // extent lengths, used in rotation
	told    int
	fail    error // returned by each read
}

func (s *patchwork) Size() int64 { return int64(len(s.content)) }

func (s *patchwork) ReadAt(p []byte, off int64) error {
	copy(p, s.content[off:off+int64(len(p))])
	return s.fail
}

func (s *patchwork) Extents(off, n int64) ([]Extent, error) {
	var out []Extent
	for n > 0 && len(out) < 3 {
		l := min(n, s.cuts[s.told%len(s.cuts)])
		s.told++
		zero := len(bytes.Trim(s.content[off:off+l], "\x00")) == 0
		out = append(out, Extent{Len: l, Zero: zero && s.told%5 > 0})
		off, n = off+l, n-l
	}
	return out, nil
}

func (s *patchwork) Close() error { return nil }

// slab is a copy destination that rejects runs of zeroes large enough to be a hole.
type slab struct {
	mu      sync.Mutex
	content []byte
	written int
	settled int
	room    error
}

func (s *slab) CheckSpace(int64) error { return s.room }

func (s *slab) WriteAt(p []byte, off int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	copy(s.content[off:], p)
	s.written += len(p)
	return nil
}

func (s *slab) Sync() error {
	s.settled = s.written
	return nil
}

func TestCopy(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.Int64Range(1, 5<<20).Draw(t, "size")
		src := &patchwork{content: make([]byte, size), cuts: rapid.SliceOfN(rapid.Int64Range(1, 2<<20), 1, 5).Draw(t, "cuts")}
		data := 0
		for range rapid.IntRange(0, 6).Draw(t, "runs") {
			off := rapid.Int64Range(0, size-1).Draw(t, "off")
			n := min(size-off, rapid.Int64Range(1, 300<<10).Draw(t, "len"))
			copy(src.content[off:off+n], bytes.Repeat([]byte{7}, int(n)))
			data += int(n) + 2*(64<<10)
		}

		dst := &slab{content: make([]byte, size)}
		last, all := int64(-1), int64(0)
		err := Copy(context.Background(), dst, src, func(done, total int64) {
			if done < last || done > total {
				t.Fatalf("progress %d of %d behind %d", done, total, last)
			}
			last, all = done, total
		})
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(dst.content, src.content) {
			t.Fatal("the copy differs")
		}
		if last != all || dst.settled != dst.written || dst.written > data {
			t.Fatalf("progress %d of %d; %d bytes written, %d settled, %d hold data", last, all, dst.written, dst.settled, data)
		}
	})
}

// crumbs is a source in which every second block is zero.
type crumbs struct{ patchwork }

func (s *crumbs) Size() int64 { return 600 << 20 }

func (s *crumbs) Extents(off, n int64) (out []Extent, err error) {
	for at := off; at < off+min(n, 40<<20); at += 4096 {
		out = append(out, Extent{Len: 4096, Zero: at/4096%2 == 0})
	}
	return out, nil
}

// A source with very many holes does not exhaust memory.
func TestManyRuns(t *testing.T) {
	for _, most := range []int{10, 1000, 1 << 20} {
		runs, data, err := dataOf(t.Context(), &crumbs{}, most)
		if err != nil || data != 300<<20 || len(runs) > max(most, 3) && most < 1<<20 {
			t.Fatalf("%d runs of %d bytes, %v", len(runs), data, err)
		}

		end, covered := int64(0), int64(0)
		for _, r := range runs {
			if r.Off < end || r.End() <= r.Off || r.Off/syncBytes != (r.End()-1)/syncBytes {
				t.Fatalf("%+v behind %d", r, end)
			}
			end, covered = r.End(), covered+r.Len
		}

		if end != 600<<20 || covered < data || most == 1<<20 && covered != data {
			t.Errorf("%d runs cover %d of %d bytes up to %d", len(runs), covered, data, end)
		}
	}
}

func TestCopyFails(t *testing.T) {
	content := bytes.Repeat([]byte{1}, 20<<20)
	broken := errors.New("broken")
	report := func(int64, int64) {}
	src := &patchwork{content: content, cuts: []int64{1 << 20}, fail: broken}
	if err := Copy(context.Background(), &slab{content: make([]byte, len(content))}, src, report); !errors.Is(err, broken) {
		t.Errorf("a read that fails: %v", err)
	}

	src.fail = nil
	if err := Copy(context.Background(), &slab{room: broken}, src, report); !errors.Is(err, broken) {
		t.Errorf("no space: %v", err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	err := Copy(ctx, &slab{content: make([]byte, len(content))}, src, func(done, _ int64) {
		if done > 0 {
			cancel()
		}
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

func TestOpenFile(t *testing.T) {
	ctx, dir := context.Background(), t.TempDir()
	path := filepath.Join(dir, "disk.raw")
	want := append(make([]byte, 1<<20), "the end"...)

	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(want[1<<20:], 1<<20); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(ctx, path, "", false); !errors.Is(err, ErrBusy) {
		t.Errorf("a file that is being written: %v", err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}

	s, err := Open(ctx, path, "", false)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	dst := &slab{content: make([]byte, s.Size())}
	if err := Copy(ctx, dst, s, func(int64, int64) {}); err != nil || !bytes.Equal(dst.content, want) {
		t.Errorf("the copy differs, or %v", err)
	}

	for place, format := range map[string]string{
		"relative":                 "",
		filepath.Join(dir, "none"): "",
		dir:                        "",
		"/dev/null":                "",
		path:                       "tar",
		"nbd://host/x":             "qcow2",
		"http://host/x":            "",
		"nbd:host:1":               "",
	} {
		if _, err := Open(ctx, place, format, false); !errors.Is(err, ErrSource) {
			t.Errorf("%s as %q: %v", place, format, err)
		}
	}
}

func TestToolIsMissing(t *testing.T) {
	t.Setenv("PATH", "")
	path := filepath.Join(t.TempDir(), "disk.qcow2")
	if err := os.WriteFile(path, append([]byte("QFI\xfb"), make([]byte, 600)...), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Open(context.Background(), path, "", false)
	if !errors.Is(err, ErrTool) || !strings.Contains(err.Error(), "apt install qemu-utils") {
		t.Errorf("%v", err)
	}
}
