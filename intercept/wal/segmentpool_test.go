package wal

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// The faster writers fill segments, the more are prepared ahead. New files are zeroed only for slow
// writers.
func TestAppetite(t *testing.T) {
	const segment = 32 << 20
	for _, c := range []struct {
		name        string
		begun       int           // segments
		each, since time.Duration // time per segment; time since the last one was begun
		ahead       int64         // whole segments
		zeroes      bool
	}{
		{"at rest", 0, 0, time.Hour, 0, false},
		{"a burst", 20, 48 * time.Millisecond, 10 * time.Millisecond, 10, false},
		{"a short, fast burst", 2, time.Millisecond, 0, 2, false},
		{"after a burst", 20, 48 * time.Millisecond, 2 * time.Second, 0, true},
		{"slow writers", 20, time.Minute, 10 * time.Millisecond, 0, true},
	} {
		var a rateEstimator
		now := time.Unix(1000, 0)
		for range c.begun {
			now = now.Add(c.each)
			a.begin(segment, now)
		}
		now = now.Add(c.since)
		if ahead, zeroes := a.readyBytes(now)/segment, a.shouldPrezero(now, 1); ahead != c.ahead || zeroes != c.zeroes {
			t.Errorf("%s: %d ahead, zeroes %v; want %d, %v", c.name, ahead, zeroes, c.ahead, c.zeroes)
		}
	}
}

// A burst that has left a backlog does not write its new files twice. Slow writers and a log that
// reuses its files still get zeroes.
func TestBacklogIsNotZeroed(t *testing.T) {
	const room = 8 * int64(len(zeroes))
	for _, c := range []struct {
		name        string
		rate        float64 // bytes per second
		files, free int
		zeroed      bool
	}{
		{"a burst begins", 25e6, backlogFiles - 1, 0, true},
		{"a burst has left a backlog", 25e6, backlogFiles, 0, false},
		{"the backlog is gone", 25e6, 2 * backlogFiles, backlogFiles + 1, true},
		{"slow writers during an outage", 5e6, 10 * backlogFiles, 0, true},
	} {
		f := fixture{fs: vfstest.NewMem(1)}
		opt := f.options()

		writes := 0
		f.fs.SetHook(func(op vfstest.Op) error {
			if op.Name == "write" {
				writes++
			}
			return nil
		})

		// The current segment is so large that the time of the test does not lower the rate.
		appetite := rateEstimator{began: time.Now(), room: 1 << 50, last: c.rate, burst: 1}
		p := &segmentPool{files: c.files, free: make([]logFile, c.free), appetite: appetite}
		file := logFile{name: segmentName(opt.Dir, 0), room: room}
		if err := (fileMaker{opt: &opt, hurried: p.urgent}).create(&file); err != nil {
			t.Fatal(err)
		}
		if zeroed := writes > 0; zeroed != c.zeroed || zeroed == (file.unwritten != nil) {
			t.Errorf("%s: %d writes, unwritten tail %v; want zeroes: %t", c.name, writes, file.unwritten, c.zeroed)
		}
	}
}

// While hosts flush, a new file is zeroed piece by piece. Otherwise it is zeroed at once, which is
// faster.
func TestZeroesTrickle(t *testing.T) {
	const pieces = 8
	for flushes, want := range map[bool]int{false: pieces, true: 1} {
		f := fixture{fs: vfstest.NewMem(1)}
		opt, waiting, most := f.options(), 0, 0
		if flushes {
			opt.Disk.Flushes()
		}

		f.fs.SetHook(func(op vfstest.Op) error {
			switch op.Name {
			case "write":
				waiting++
				most = max(most, waiting)
			case "writeback":
				waiting = 0
			}
			return nil
		})

		m := fileMaker{opt: &opt, hurried: func() bool { return false }}
		if err := m.create(&logFile{name: segmentName(opt.Dir, 0), room: pieces * int64(len(zeroes))}); err != nil || most != want {
			t.Errorf("flushes %v: %d pieces at once, want %d (%v)", flushes, most, want, err)
		}
	}
}

// ENOSPC on the header of a recycled segment does not reduce the log's budget: once there is space,
// the log holds as much as before.
func TestNoSpaceKeepsBudget(t *testing.T) {
	f := newFixture(t)
	fill := func() (n int, last *Batch) {
		for {
			b, err := f.append(1, 9000)
			if errors.Is(err, ErrFull) {
				return n, last
			}
			if err != nil {
				t.Fatal(err)
			}
			n, last = n+1, b
		}
	}

	room, last := fill()
	f.sync()
	var full atomic.Bool
	full.Store(true)

	f.fs.SetHook(func(op vfstest.Op) error {
		if full.Load() && (op.Name == "allocate" || op.Name == "write" && op.Off == 0) {
			return syscall.ENOSPC
		}
		return nil
	})

	f.log.Free(last.Records[0].Pos, last.First())
	if n, _ := fill(); n >= room {
		t.Fatalf("%d batches on a full disk, %d before", n, room)
	}

	full.Store(false)
	last, err := f.append(1, 9000)
	for errors.Is(err, ErrFull) { // space is checked every Options.Retry
		last, err = f.append(1, 9000)
	}

	if err != nil {
		t.Fatal(err)
	}

	f.sync()
	f.log.Free(last.Records[0].Pos, last.First())
	fill()

	if n, want := len(*f.log.live.Load()), testSegments; n != want { // counts segments, since the first one's fill level varies
		t.Errorf("full with %d segments with room again, want %d", n, want)
	}
}

// When the process runs out of file descriptors, new segments are delayed and no acknowledged write
// fails.
func TestNoFilesIsNoFailure(t *testing.T) {
	f := newFixture(t)
	var none atomic.Bool
	none.Store(true)

	f.fs.SetHook(func(op vfstest.Op) error {
		if none.Load() && op.Name == "create" {
			return syscall.EMFILE
		}
		return nil
	})

	_, err := f.append(1, 9000)
	for err == nil {
		_, err = f.append(1, 9000)
	}

	if !errors.Is(err, ErrFull) {
		t.Fatalf("%v, want %v", err, ErrFull)
	}

	none.Store(false)
	for errors.Is(err, ErrFull) { // space is checked every Options.Retry
		_, err = f.append(1, 9000)
	}

	if err != nil {
		t.Fatal(err)
	}

	f.sync()
}

// A restart takes no disk space beyond the pages of the records that were written.
func TestRestartTakesNoSpace(t *testing.T) {
	f := newFixture(t)
	segmentsSize := func() (total int64) {
		testenv.Until(t, "a segment is ready", func() bool { return f.log.supply.has(0) })
		for i := range 2 * testSegments {
			if file, err := f.fs.Open(segmentName(f.options().Dir, i)); err == nil {
				size, _ := file.Size()
				total += size
				file.Close()
			}
		}
		return total
	}

	f.mustAppend(1, 100)
	f.sync()
	before := segmentsSize()
	for restarts := 1; restarts <= 3; restarts++ {
		if list := f.mustRecover(f.fs.AfterPowerLoss()); len(list) != restarts {
			t.Fatalf("restart %d finds %d records", restarts, len(list))
		}

		f.mustAppend(1, 100)
		f.sync()
		if got, most := segmentsSize(), before+int64(restarts)*2*PageBytes; got > most {
			t.Fatalf("after %d restarts the segments have %d bytes, want at most %d", restarts, got, most)
		}
	}
}
