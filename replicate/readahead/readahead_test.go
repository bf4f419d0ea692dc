package readahead

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// smallestPool is the budget of a gateway with the least memory.
const smallestPool = 32 << 20

var errDamaged = errors.New("damaged")

// line is a Source behind a simulated line, for use in a synctest bubble. Its replies are
// interleaved, as those on one HTTP/2 connection are. Each block begins with its number.
type line struct {
	megabits  float64
	roundTrip time.Duration
	zeroes    int64      // the blocks before this one compress to nothing
	damaged   ranges.Set // in blocks

	pool  *Pool
	wire  chan struct{}
	began time.Time

	mu             sync.Mutex
	received, peak int64 // bytes; peak is the most that the pool has used
	calls          int   // in progress
	longest        time.Duration
}

func newLine(t *testing.T, megabits float64, roundTrip time.Duration) *line {
	l := &line{megabits: megabits, roundTrip: roundTrip, wire: make(chan struct{}, 1), began: time.Now()}
	l.pool = NewPool(smallestPool, func() time.Duration { return roundTrip })
	t.Cleanup(func() { _ = l.pool.Close() }) // never fails
	return l
}

func (l *line) used() int64 {
	l.pool.mu.Lock()
	defer l.pool.mu.Unlock()
	return l.pool.mu.used
}

func (l *line) ReadBlocks(ctx context.Context, p []byte, blocks []int64) error {
	for i, block := range blocks {
		if l.damaged.Touches(target.Range{Off: block, Len: 1}) {
			return errDamaged
		}
		binary.LittleEndian.PutUint64(p[i*leaf.BlockSize:], uint64(block))
	}
	if blocks[0] < l.zeroes {
		return l.carry(ctx, 0)
	}
	return l.carry(ctx, int64(len(p)))
}

// carry makes a call whose reply has n bytes.
func (l *line) carry(ctx context.Context, n int64) error {
	began, used := time.Now(), l.used()
	l.mu.Lock()
	l.calls++
	l.peak = max(l.peak, used)
	l.mu.Unlock()

	const frame = 64 << 10
	time.Sleep(l.roundTrip)
	for left := n; left > 0 && ctx.Err() == nil; left -= frame {
		l.wire <- struct{}{}
		time.Sleep(l.sending(min(left, frame)))
		<-l.wire
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls--
	l.received += n
	l.longest = max(l.longest, time.Since(began))
	return ctx.Err()
}

func (l *line) Received() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.received
}

// worst returns the most bytes that the pool has used, and the longest call. Read-ahead may still
// be in progress.
func (l *line) worst() (peak int64, longest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.peak, l.longest
}

func (l *line) sending(n int64) time.Duration { return time.Duration(float64(n) * 8000 / l.megabits) }

// trips returns the simulated round trips so far, and those that the rate needs for n bytes.
func (l *line) trips(n int64) (took, needed float64) {
	return float64(time.Since(l.began)) / float64(l.roundTrip), float64(l.sending(n)) / float64(l.roundTrip)
}

// check reads a range, and compares its content.
func check(t *testing.T, r *Reader, off, n int64) {
	got, want := make([]byte, n), make([]byte, n+2*leaf.BlockSize)
	for i := int64(0); i*leaf.BlockSize < n+leaf.BlockSize; i++ {
		binary.LittleEndian.PutUint64(want[i*leaf.BlockSize:], uint64(off/leaf.BlockSize+i))
	}
	if err := r.ReadAt(t.Context(), got, off); err != nil || !bytes.Equal(got, want[off%leaf.BlockSize:][:n]) {
		t.Errorf("%d bytes at %d have other content: %v", n, off, err)
	}
}

func copyRange(t *testing.T, r *Reader, off, n int64) {
	for end := off + n; off < end; off += 1 << 20 {
		check(t, r, off, min(1<<20, end-off))
	}
}

// restore moves n bytes through a Window.
func restore(t *testing.T, l *line, n int64) {
	window := l.pool.NewWindow(l.Received)
	var batches sync.WaitGroup
	defer batches.Wait()

	for ; n > 0; n -= requestBytesMax {
		release, err := window.Acquire(t.Context(), requestBytesMax)
		if err != nil {
			t.Error(err)
			return
		}
		batches.Go(func() {
			defer release()
			_ = l.carry(t.Context(), requestBytesMax) // fails only after the test
		})
	}
}

func TestTransfersFillTheLine(t *testing.T) {
	transfers := map[string]func(*testing.T, *line, int64){
		"restore": restore,
		"file in a larger volume": func(t *testing.T, l *line, n int64) {
			copyRange(t, l.pool.NewReader(t.Context(), l, 1<<40), 1<<30, n)
		},
	}

	for name, transfer := range transfers {
		for _, c := range []struct {
			megabits  float64
			roundTrip time.Duration
			bytes     int64
		}{
			{20, 30 * time.Millisecond, 24 << 20},
			{20, 600 * time.Millisecond, 96 << 20},
			{100, 40 * time.Millisecond, 40 << 20},
			{500, 100 * time.Millisecond, 512 << 20},
		} {
			synctest.Test(t, func(t *testing.T) {
				l := newLine(t, c.megabits, c.roundTrip)
				transfer(t, l, c.bytes)
				took, needed := l.trips(c.bytes)
				t.Logf("%s, %+v: %.2f", name, c, took/needed)
				if peak, _ := l.worst(); took > 1.25*needed || peak > smallestPool {
					t.Errorf("%s, %+v: %.0f round trips for the bytes of %.0f, with %d bytes of memory", name, c, took, needed, peak)
				}
			})
		}
	}
}

func TestTransfersShareThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const each = 64 << 20
		l := newLine(t, 100, 100*time.Millisecond)
		var transfers sync.WaitGroup
		for range 2 {
			transfers.Go(func() { restore(t, l, each) })
			transfers.Go(func() { copyRange(t, l.pool.NewReader(t.Context(), l, each), 0, each) })
		}
		transfers.Wait()

		// Each transfer may exceed a full pool by one request.
		took, needed := l.trips(4 * each)
		if peak, _ := l.worst(); took > 1.25*needed || peak > smallestPool+2*requestBytesMax {
			t.Errorf("%.0f round trips for the bytes of %.0f, with %d bytes of memory", took, needed, peak)
		}
	})
}

// Content that costs nothing must not open the window so far that later calls time out.
func TestSlowLineKeepsTheWindowSmall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t, 0.5, 50*time.Millisecond)
		l.zeroes = 128 * mebibyte
		copyRange(t, l.pool.NewReader(t.Context(), l, 1<<30), 0, 160<<20)
		if _, longest := l.worst(); longest > l.sending(9<<20) {
			t.Errorf("a call has waited for %.0f MiB", float64(longest)/float64(l.sending(1<<20)))
		}
	})
}

func TestScatteredDataIsReadAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count, distance = 2000, 1 << 30
		var extents []target.Extent
		for i := range int64(count) {
			extents = append(extents,
				target.Extent{Off: i * distance, Len: leaf.BlockSize, Kind: target.Data},
				target.Extent{Off: i*distance + leaf.BlockSize, Len: distance - leaf.BlockSize, Kind: target.Hole})
		}

		l := newLine(t, 100, 80*time.Millisecond)
		r := l.pool.NewReader(t.Context(), l, count*distance)
		r.NoteHoles(extents)
		for i := range int64(count) {
			check(t, r, i*distance, leaf.BlockSize)
		}

		if took, needed := l.trips(count * leaf.BlockSize); took > needed+15 || l.Received() != count*leaf.BlockSize {
			t.Errorf("%.0f round trips and %d bytes for %d blocks", took, l.Received(), count)
		}
	})
}

func TestHostReadsSmallFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const directories, files, fileBytes = 60, 20, 12 << 10
		l := newLine(t, 100, 80*time.Millisecond)
		rng := rand.New(rand.NewPCG(1, 2))
		for _, directory := range rng.Perm(directories) {
			for _, file := range rng.Perm(files) {
				r := l.pool.HostReader([16]byte{1}, l, 1<<30) // as for a further connection
				check(t, r, 64<<20+int64(directory*files+file)*fileBytes, fileBytes)
			}
		}

		took, _ := l.trips(0)
		t.Logf("%.0f round trips", took)
		if took > 79 {
			t.Errorf("%d files took %.0f round trips", directories*files, took)
		}
	})
}

func TestRandomReaderCostsLittleMore(t *testing.T) {
	for _, size := range []int64{16 << 20, 256 << 20, 1 << 40} {
		for _, n := range []int64{4 << 10, 64 << 10, 1<<20 + 512} {
			synctest.Test(t, func(t *testing.T) {
				const hosts, reads = 4, 50
				l := newLine(t, 100, 80*time.Millisecond)
				r := l.pool.HostReader([16]byte{1}, l, size)
				var readers sync.WaitGroup
				for host := range uint64(hosts) {
					readers.Go(func() {
						rng := rand.New(rand.NewPCG(host, 2))
						for range reads {
							check(t, r, rng.Int64N((size-n)/512)*512, n)
						}
					})
				}
				readers.Wait()
				time.Sleep(keptFor / 2) // the read-ahead arrives

				if asked := hosts * reads * n; l.Received() > asked*5/2 || l.used() > smallestPool {
					t.Errorf("reads of %d in %d bytes: fetched %d for %d, and kept %d", n, size, l.Received(), asked, l.used())
				}
			})
		}
	}
}

func TestDamageFailsOnlyItsOwnReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const damaged = 6<<20 + 5*leaf.BlockSize
		l := newLine(t, 100, 80*time.Millisecond)
		l.damaged.Add(damaged/leaf.BlockSize, 1)
		r := l.pool.HostReader([16]byte{1}, l, 16<<20)

		copyRange(t, r, 0, damaged)
		if err := r.ReadAt(t.Context(), make([]byte, 1), damaged); !errors.Is(err, errDamaged) {
			t.Errorf("the damaged block was read: %v", err)
		}
		copyRange(t, r, damaged+leaf.BlockSize, 8<<20)

		time.Sleep(keptFor / 2)
		synctest.Wait() // unlike Sleep, it orders the read-ahead before the next line for the race detector
		l.damaged = nil // a scrub has repaired it
		check(t, r, damaged, leaf.BlockSize)
	})
}

func TestMemoryIsReturned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t, 100, 80*time.Millisecond)
		r := l.pool.NewReader(t.Context(), l, 1<<30)
		copyRange(t, r, 0, 8<<20)
		r.Close()
		if l.calls != 0 || l.used() != 0 {
			t.Errorf("%d calls and %d bytes outlast Close", l.calls, l.used())
		}

		copyRange(t, l.pool.HostReader([16]byte{1}, l, 1<<30), 0, 8<<20)
		time.Sleep(3 * keptFor)
		if l.used() != 0 {
			t.Errorf("%d bytes stay in the cache", l.used())
		}
	})
}
