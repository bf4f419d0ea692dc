package index

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/tests/testenv"
)

// brim is a disk with space for a given number of allocating operations.
type brim struct {
	mu    sync.Mutex
	left  int
	full  bool // left has been 0
	spare int  // operations gained by removing the spare
}

func (b *brim) take(op errorfs.Op) error {
	b.mu.Lock()
	defer b.mu.Unlock()

	switch op.Kind {
	case errorfs.OpRemove:
		if strings.HasSuffix(op.Path, ".spare") {
			b.left += b.spare
		}
	case errorfs.OpCreate, errorfs.OpLink, errorfs.OpRename, errorfs.OpReuseForWrite, errorfs.OpMkdirAll, errorfs.OpFileWrite,
		errorfs.OpFileWriteAt, errorfs.OpFilePreallocate:
		if b.left == 0 {
			return fmt.Errorf("the test's disk: %w", syscall.ENOSPC)
		}
		b.left--
		b.full = b.full || b.left == 0
	}

	return nil
}

func (b *brim) set(left int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.left = left
}

const plenty = 1 << 30

// course writes and forgets points, and tracks which must exist.
type course struct {
	db *DB

	mu        sync.Mutex
	committed uint64          // number of the last point whose Commit has returned without an error
	begun     uint64          // number of the last point that was begun
	forgotten map[uint64]bool // Forget was called
}

const courseVolume, courseSlots, coursePoints = 1, 6, 12

var courseGroup = ident.GroupID{UUID: ident.UUID{7}}

// slotAt returns slot i's content at a point. Each point writes the slots i for which its number is
// a multiple of i+1.
func slotAt(i int, number uint64) (s Slot) {
	for n := number; n > 0; n-- {
		if n%uint64(i+1) == 0 {
			s[i] = Block{Leaf: leaf.Leaf(n), Loc: Loc{Ref: storepack.Ref{Pack: uint32(n), At: 16, Len: 64}, Block: 1}}
			return s
		}
	}
	return s
}

func (c *course) point(n uint64) error {
	k, err := c.db.Begin(courseGroup, n)
	if err != nil {
		return err
	}

	c.note(func() { c.begun = n })

	for i := range courseSlots {
		if n%uint64(i+1) != 0 {
			continue
		}

		older, now := slotAt(i, n-1), slotAt(i, n)
		if err := k.PutSlot(courseVolume, uint64(i), &older, nil, &now); err != nil {
			return err
		}

		if i%3 == 0 {
			if err := k.Flush(); err != nil {
				return errors.Join(err, k.Abort())
			}
		}
	}

	err = k.Commit(&Point{
		Point:   ident.Point{Group: courseGroup, End: ident.Seq(n)},
		Number:  n,
		Volumes: []Volume{{Number: courseVolume, Size: courseSlots * SlotBytes}},
	})
	if err == nil {
		c.note(func() { c.committed = n })
	}
	return err
}

func (c *course) note(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// run continues the course until it ends or fails.
func (c *course) run() error {
	for n := c.committed + 1; n <= coursePoints; n++ {
		if err := c.point(n); err != nil {
			return err
		}

		if n%4 == 0 {
			if err := c.db.db.Flush(); err != nil {
				return err
			}
			c.note(func() { c.forgotten[n-2] = true })
			if err := c.db.Forget(courseGroup, n-2, nil); err != nil && !errors.Is(err, ErrNoPoint) {
				return err
			}
		}

		if err := c.db.Sync(); err != nil {
			return err
		}
	}

	return nil
}

// check verifies that all committed points exist with the right content, and that no others were
// invented. The course may run concurrently.
func (c *course) check(t *testing.T) {
	t.Helper()
	var committed uint64
	c.note(func() { committed = c.committed })

	r, err := c.db.NewReader()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = r.Close() }()

	for n := uint64(1); n <= coursePoints; n++ {
		_, err := c.db.Points.Point(courseGroup, n)
		var begun uint64
		gone := false
		c.note(func() { begun, gone = c.begun, c.forgotten[n] })

		if errors.Is(err, ErrNoPoint) {
			if n <= committed && !gone {
				t.Fatalf("point %d was committed and is not there", n)
			}
			continue
		}

		if err != nil || n > begun {
			t.Fatalf("point %d, the last that was begun is %d: %v", n, begun, err)
		}

		for i := range courseSlots {
			var got Slot
			if _, err := r.Lookup(courseVolume, uint64(i), n, &got); err != nil {
				t.Fatal(err)
			}
			if n <= committed && !gone && got != slotAt(i, n) {
				t.Fatalf("slot %d at point %d: %+v", i, n, got)
			}
		}
	}
}

// await waits until the course has ended, which returns true, or until an index operation waits for
// space.
func await(db *DB, ended <-chan error) (error, bool) {
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()

	for {
		select {
		case err := <-ended:
			return err, true
		case <-tick.C:
			if db.Waiting() > 0 {
				return nil, false
			}
		}
	}
}

// awaitRoom waits until the index has noticed the free space. Background work may still be waiting
// for it.
func awaitRoom(t *testing.T, db *DB) {
	t.Helper()
	testenv.Eventually(t, "the index accepts writes again", db.Full)
}

// onBrim runs the course on an index whose disk has space for k more operations. It returns false
// if the disk did not fill up.
func onBrim(t *testing.T, k, spare int, then func(t *testing.T, b *brim, mem vfs.FS, c *course, ended <-chan error, err error, over bool)) (ran bool) {
	b := &brim{left: plenty, spare: spare}
	mem := vfs.NewMem()
	fs := errorfs.Wrap(mem, errorfs.InjectorFunc(b.take))
	db, err := Open("index", Options{FS: fs, SpareBytes: 4096})
	if err != nil {
		t.Fatal(err)
	}

	b.set(k)
	b.full = k == 0
	c := &course{db: db, forgotten: map[uint64]bool{}}
	ended := make(chan error, 1)
	go func() { ended <- c.run() }()
	err, over := await(db, ended)
	then(t, b, mem, c, ended, err, over)
	return b.full
}

// TestFullDiskGoesOn fills the disk at each operation. New work is refused or waits, the process
// does not exit, and the same index resumes when there is space.
//
//weir:race-soak-only
func TestFullDiskGoesOn(t *testing.T) {
	for _, spare := range []int{0, 3, 40} {
		k := 0
		for onBrim(t, k, spare, func(t *testing.T, b *brim, _ vfs.FS, c *course, ended <-chan error, err error, over bool) {
			b.set(plenty)
			if !over {
				err = <-ended
			}

			for err != nil {
				if !errors.Is(err, storepack.ErrFull) {
					t.Fatalf("full at operation %d: %v", k, err)
				}
				err = c.run()
			}

			c.check(t)
			awaitRoom(t, c.db)
			if err := c.db.Close(); err != nil {
				t.Fatal(err)
			}
		}) {
			k++
		}

		t.Logf("spare for %d operations: full at each of %d", spare, k)
		if k < 20 {
			t.Errorf("the disk was full at %d operations only", k)
		}
	}
}

// TestFullDiskStops closes an index that is waiting on a full disk. After reopening it has exactly
// the points that it confirmed.
func TestFullDiskStops(t *testing.T) {
	k := 0
	for onBrim(t, k, 2, func(t *testing.T, b *brim, mem vfs.FS, c *course, ended <-chan error, err error, over bool) {
		c.check(t) // while it waits
		c.db.StopWaiting()
		if !over {
			err = <-ended
		}
		if err != nil && !errors.Is(err, storepack.ErrFull) && !c.db.fs.Frozen() {
			t.Fatalf("full at operation %d: %v", k, err)
		}
		if err := c.db.Close(); err != nil {
			t.Logf("full at operation %d: close: %v", k, err)
		}

		c.db = openDB(t, mem)
		c.check(t)
		if err := c.run(); err != nil {
			t.Fatalf("full at operation %d, opened again: %v", k, err)
		}

		c.check(t)
		if err := c.db.Close(); err != nil {
			t.Fatal(err)
		}
	}) {
		k++
	}

	t.Logf("full at each of %d operations", k)
}

// An index that had to release its spare refuses new points until there is space for the spare
// again.
func TestFullDiskRefuses(t *testing.T) {
	b := &brim{left: plenty, spare: 1000}
	db, err := Open("index", Options{FS: errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(b.take)), SpareBytes: 4096})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()

	c := &course{db: db, forgotten: map[uint64]bool{}}
	if err := errors.Join(c.point(1), c.point(2), c.point(3)); err != nil {
		t.Fatal(err)
	}

	b.set(0)
	if err := c.point(4); err != nil {
		t.Fatalf("with the spare to write to: %v", err)
	}

	b.set(0)
	if err := c.point(5); !errors.Is(err, storepack.ErrFull) {
		t.Fatalf("without a spare: %v", err)
	}

	c.check(t)
	b.set(100)
	if err := db.Forget(courseGroup, 2, nil); err != nil {
		t.Fatalf("forgetting on a full disk: %v", err)
	}

	c.forgotten[2] = true
	b.set(plenty)
	if err := c.point(5); err != nil {
		t.Fatalf("with space again: %v", err)
	}

	c.check(t)
}
