package marks

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

func TestLayout(t *testing.T) {
	l := NewLayout([]int64{2*ChunkBytes + 512, 70 * ChunkBytes})
	for _, c := range []struct {
		chunk, n  int64
		disk      int
		off, size int64
	}{
		{0, 1, 0, 0, ChunkBytes}, {1, 9, 0, ChunkBytes, ChunkBytes + 512}, {2, 1, 0, 2 * ChunkBytes, 512},
		{3, 2, 1, 0, 2 * ChunkBytes}, {72, 5, 1, 69 * ChunkBytes, ChunkBytes},
	} {
		if disk, off, size := l.Locate(c.chunk, c.n); disk != c.disk || off != c.off || size != c.size {
			t.Errorf("%+v: got disk %d, %d bytes at %d", c, disk, size, off)
		}
	}
}

// The kernel writes to the positions that the layout states, and a killed agent may leave a word
// out of the summary.
func TestMarksSurviveTheAgent(t *testing.T) {
	l := NewLayout([]int64{1 << 30})
	memory := make([]atomic.Uint64, l.Words())
	memory[UnlocatedWord].Store(7)
	memory[l.Dirty().Words+70].Store(0b101)
	memory[l.Issued().Words+255].Store(1 << 63)
	m := Open(memory, l)
	m.Dirty.Drain(m.Pending)

	m = Open(memory, l)
	got := fmt.Sprint(m.Unlocated.Load(), slices.Collect(m.Dirty.All()), slices.Collect(m.Issued.All()), slices.Collect(m.Pending.All()))
	if want := "7 [] [16383] [4480 4482]"; got != want || memory[l.Issued().Summary+3].Load() != 1<<63 {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestDrainLosesNoConcurrentMark(t *testing.T) {
	const chunks, writers = 1 << 16, 4
	from, to := NewBitmap(chunks), NewBitmap(chunks)
	var running sync.WaitGroup
	var done atomic.Int64
	for w := range int64(writers) {
		running.Go(func() {
			for chunk := w; chunk < chunks; chunk += writers {
				from.Set(chunk)
			}
			done.Add(1)
		})
	}

	for last := false; !last; from.Drain(to) {
		last = done.Load() == writers
	}

	if running.Wait(); to.Count() != chunks || from.Count() != 0 {
		t.Errorf("%d chunks were drained and %d are left, want %d and 0", to.Count(), from.Count(), chunks)
	}
}

// BenchmarkIdlePass measures the scans of a pass that finds nothing.
func BenchmarkIdlePass(b *testing.B) {
	for _, gib := range []int64{10, 1024} {
		b.Run(fmt.Sprint(gib, "GiB"), func(b *testing.B) {
			l := NewLayout([]int64{gib << 30})
			m := Open(make([]atomic.Uint64, l.Words()), l)
			for b.Loop() {
				m.Issued.Drain()
				m.Dirty.Drain(m.Pending)
			}
		})
	}
}
