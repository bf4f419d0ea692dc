package disk

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// race is two disks of one node whose operations each take the duration operation. It records which
// disk performed each one.
type race struct {
	t     *testing.T
	order *Scheduler
	mixed string // name of the disk whose blocks are mostly metadata and small data

	mu  sync.Mutex
	ops []string
}

// made returns the disk name of each operation so far.
func (r *race) made() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.ops)
}

const (
	operation   = 20 * time.Millisecond
	largeBlocks = smallBlocks + 4*stepBlocks // 20 operations
)

// racer returns a new disk whose volume has one point with the given number of ordinary data
// blocks.
func (r *race) racer(name string, blocks int) (*rig, context.CancelFunc) {
	v := newHistory(uint64(blocks))
	v.add(bytes.Repeat([]byte{7}, blocks*leaf.BlockSize))
	p := newPlatter()
	p.created = true

	p.step = func() {
		time.Sleep(operation)
		r.mu.Lock()
		defer r.mu.Unlock()
		r.ops = append(r.ops, name)
	}

	rig := &rig{
		tb:   r.t,
		h:    v,
		p:    p,
		spec: Spec{ID: ident.NewUUID(), Group: v.group, Volume: v.volume, Kind: Raw, Place: name},
	}

	d, err := New(rig.spec, Options{FS: vfs.NewMem(), Dir: ".", OpenBacking: p.open, Precedence: r.order})
	if err != nil {
		r.t.Fatal(err)
	}

	rig.Disk = d
	ctx, cancel := context.WithCancel(r.t.Context())
	var volume Volume = &benchVolume{history: v}
	if name == r.mixed {
		volume = v
	}

	go func() {
		if err := d.Follow(ctx, volume); err != nil && !errors.Is(err, context.Canceled) {
			r.t.Error(err)
		}
	}()

	return rig, cancel
}

// between returns how many operations others made between the first and the last of name.
func (r *race) between(name string) (others int) {
	ops := r.made()
	first, last := slices.Index(ops, name), len(ops)-1
	for ops[last] != name {
		last--
	}
	for _, o := range ops[first:last] {
		if o != name {
			others++
		}
	}
	return others
}

// A large change of one disk yields to a small change of another.
func TestSmallChangeGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &race{t: t, order: &Scheduler{}}
		large, _ := r.racer("large", largeBlocks)
		time.Sleep(4 * operation)
		tiny, _ := r.racer("small", 4*stepBlocks)
		time.Sleep(time.Hour)
		if n := r.between("small"); n > 1 { // one may already be in progress
			t.Errorf("the large change went on with %d steps during the small one", n)
		}
		tiny.shows(tiny.h.points[0])
		large.shows(large.h.points[0])
	})
}

// Bulk data yields to a change of the same size that consists mostly of metadata and small data.
func TestImportantChangeGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &race{t: t, order: &Scheduler{}, mixed: "database"}
		large, _ := r.racer("large", largeBlocks)
		time.Sleep(4 * operation)
		database, _ := r.racer("database", largeBlocks)
		time.Sleep(time.Hour)
		if n := r.between("database"); n > 1 { // one may already be in progress
			t.Errorf("bulk data took %d steps during the important change", n)
		}
		database.shows(database.h.points[0])
		large.shows(large.h.points[0])
	})
}

// A disk that somebody is waiting for has priority over all others, even with a large change.
func TestAwaitedDiskGoesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &race{t: t, order: &Scheduler{}}
		first, _ := r.racer("first", largeBlocks)
		second, _ := r.racer("second", largeBlocks)
		time.Sleep(3 * operation)
		release := second.Prioritize()
		began := len(r.made())
		time.Sleep(10 * operation)
		release()

		ops := r.made()[began:]
		if n := len(slices.DeleteFunc(slices.Clone(ops), func(s string) bool { return s == "second" })); n > 1 || len(ops) < 9 {
			t.Errorf("%d steps of the other disk, of %d", n, len(ops))
		}

		began = len(r.made())
		time.Sleep(3 * operation)
		if !slices.Contains(r.made()[began:], "first") {
			t.Error("the other disk does not resume when nobody waits any more")
		}

		time.Sleep(time.Hour)
		first.shows(first.h.points[0])
		second.shows(second.h.points[0])
	})
}

// Beside endless urgent work, a large change gets a fifth of the time. Stalled work delays nobody.
func TestNoDiskStarves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &race{t: t, order: &Scheduler{}}
		waits := 1
		urgent := r.order.begin(&waits)
		large, _ := r.racer("large", 3*largeBlocks)

		for range 2 * (yieldMax + workMin) / operation {
			if err := urgent.step(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(operation)
		}

		if n, want := len(r.made()), int(2*workMin/operation); n < want-4 || n > want+4 {
			t.Errorf("%d steps beside urgent work, want %d", n, want)
		}

		time.Sleep(yieldMax + workMin) // without a step
		began := len(r.made())
		time.Sleep(10 * operation)

		if n := len(r.made()) - began; n < 9 {
			t.Errorf("%d steps beside work that stands still in the time for 10", n)
		}

		time.Sleep(time.Hour)
		large.shows(large.h.points[0])
		urgent.end()
	})
}
