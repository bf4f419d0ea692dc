package disk

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// directFile returns a new raw file that always uses direct I/O, however slow it is.
func directFile(t *testing.T, size int64) *file {
	t.Helper()
	b, _, err := openRaw(filepath.Join(t.TempDir(), "disk"), true)
	if err != nil {
		t.Fatal(err)
	}
	f := b.(*file)
	f.direct.on, f.direct.slow = true, -1
	if err := f.Grow(size); err != nil {
		t.Fatal(err)
	}
	return f
}

// Any operation that follows a write in flight sees the result of that write.
func TestDirectWritesKeepTheirOrder(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	const step = stepBlocks * leaf.BlockSize
	rng, want := rand.New(rand.NewPCG(seed, 0)), make([]byte, 2*step+3*leaf.BlockSize)
	f := directFile(t, int64(len(want)))
	for i := range 200 {
		off, n := rng.Int64N(stepBlocks)*leaf.BlockSize, directMin+rng.Int64N(4)*directMin
		p := bytes.Repeat([]byte{byte(1 + i)}, int(n))
		copy(want[off:], p)
		err := f.WriteAt(p, off)
		clear(p) // the caller owns the buffer again

		off, n = off+n-1-rng.Int64N(9000), 1+rng.Int64N(9000)
		switch part := want[off : off+n]; rng.IntN(5) {
		case 0:
			clear(part)
			err = errors.Join(err, f.Zero(off, n))
		case 1:
			part[0]++
			err = errors.Join(err, f.WriteAt(part, off))
		case 2:
			if err = errors.Join(err, f.ReadAt(p[:n], off)); !bytes.Equal(p[:n], part) {
				t.Fatalf("step %d reads other bytes at %d: %v", i, off, err)
			}
		case 3:
			data := false
			err = errors.Join(err, f.Data(target.Range{Off: off, Len: 1}, func(target.Range) error { data = true; return nil }))
			if !data {
				t.Fatalf("step %d finds a hole at %d: %v", i, off, err)
			}
		}

		if err != nil {
			t.Fatal(err)
		}
	}

	got, err := []byte(nil), f.Close()
	if err == nil {
		got, err = os.ReadFile(f.path)
	}
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file has other content: %v", err)
	}
}

// A write that fails after WriteAt has returned fails the next write or sync, whatever was done
// between.
func TestFailedDirectWriteIsTold(t *testing.T) {
	p := make([]byte, directMin)
	for name, next := range map[string]func(*file) error{
		"sync":        (*file).Sync,
		"long write":  func(f *file) error { return f.WriteAt(p, 0) },
		"short write": func(f *file) error { return f.WriteAt(p[:1], 0) },
	} {
		f := directFile(t, directMin)
		unwritable, err := os.Open(f.path)
		if err != nil {
			t.Fatal(err)
		}

		f.direct.f = unwritable
		if err := errors.Join(f.WriteAt(p, 0), f.ReadAt(p, 0), f.Zero(0, 1)); err != nil {
			t.Fatal(err)
		}
		if err := next(f); !errors.Is(err, unix.EBADF) {
			t.Errorf("%s: %v", name, err)
		}
		if err := errors.Join(f.Sync(), f.Close(), unwritable.Close()); err != nil {
			t.Errorf("after the %s: %v", name, err)
		}
	}
}

func TestSlowDiskGetsThePageCache(t *testing.T) {
	for fastAt, want := range map[int]bool{0: true, directTries - 1: true, directTries: false} {
		d := direct{on: true}
		for i := 0; i < 3*directTries && d.on; i++ {
			if i == fastAt {
				d.recordRate(directRate)
			} else {
				d.recordRate(directRate / 2)
			}
		}
		if d.on != want {
			t.Errorf("write %d is the only fast one: direct is %v", fastAt, d.on)
		}
	}
}
