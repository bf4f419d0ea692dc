package writeback

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/durable"
)

// testPacer is a Pacer that counts its steps, and a file in its directory.
type testPacer struct {
	*Pacer
	file      *os.File
	idle      bool // no host flushes
	submitted int
}

func newTestPacer(t *testing.T) *testPacer {
	t.Helper()
	dir, p := t.TempDir(), new(testPacer)
	var err error
	if p.Pacer, err = NewPacer(dir, func() bool { return !p.idle }); err != nil {
		t.Fatal(err)
	}

	p.submit = func(uintptr) { p.submitted++ }
	if p.file, err = os.Create(filepath.Join(dir, "disk")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.file.Close() })
	return p
}

// write writes size bytes count times, and returns the number of steps.
func (p *testPacer) write(t *testing.T, count, size int) int {
	t.Helper()
	before, w := p.submitted, p.Writer(p.file)
	for range count {
		if n, err := w.WriteAt(make([]byte, size), 0); n != size || err != nil {
			t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
		}
	}
	return p.submitted - before
}

func TestSteps(t *testing.T) {
	for name, c := range map[string]struct {
		idle, otherDevice bool
		count, size, want int
	}{
		"a large write":    {count: 1, size: 1 << 20, want: 16},
		"scattered blocks": {count: 40, size: 4096, want: 10},
		"a small pack":     {count: 1, size: 60 << 10},
		"no host flushes":  {idle: true, count: 1, size: 1 << 20},
		"another device":   {otherDevice: true, count: 1, size: 1 << 20},
	} {
		p := newTestPacer(t)
		if p.idle = c.idle; c.otherDevice {
			p.device++
		}
		if got := p.write(t, c.count, c.size); got != c.want {
			t.Errorf("%s: %d steps, want %d", name, got, c.want)
		}
	}
}

// The times are simulated.
func TestOverloadSuspendsPacing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestPacer(t)
		for i, c := range []struct {
			after        time.Duration
			needed, want int
		}{
			{0, stepsPerSecondMax - 1, stepsPerSecondMax - 1},
			{time.Second, stepsPerSecondMax + 10, stepsPerSecondMax},
			{suspension - time.Second, 10, 0},
			{time.Second, 10, 10},
		} {
			time.Sleep(c.after)
			if got := p.write(t, c.needed*stepBytes/writeBytesMin, 1); got != c.want {
				t.Errorf("period %d: %d steps, want %d", i, got, c.want)
			}
		}
	})
}

func TestPacedFileIsComplete(t *testing.T) {
	p, content := newTestPacer(t), make([]byte, 1<<20+3*stepBytes+17)
	p.submit = func(fd uintptr) {
		submitAndPause(fd)
		p.submitted++
		p.idle = p.submitted == 17 // the hosts stop in the middle of a write
	}

	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	if err := durable.WriteFile(p.FS(), p.file.Name(), p.file.Name()+".tmp", content); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(p.file.Name()); err != nil || !bytes.Equal(got, content) || p.submitted != 17 {
		t.Errorf("after %d steps (want 17), the file has %d bytes, or they differ: %v", p.submitted, len(got), err)
	}
}

func TestWriteErrorIsReturned(t *testing.T) {
	p := newTestPacer(t)
	p.submit = func(uintptr) { _ = p.file.Close() }
	if n, err := p.Writer(p.file).WriteAt(make([]byte, 3*stepBytes), 0); n != stepBytes || !errors.Is(err, os.ErrClosed) {
		t.Errorf("got %d, %v; want %d, %v", n, err, stepBytes, os.ErrClosed)
	}
}
