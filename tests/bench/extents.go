package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

const (
	extentsVolume = 1 << 40  // bytes
	extentsWrites = 10 << 20 // at random offsets, so that nearly all become separate extents
)

// The memory bound, in bytes: a fixed amount for the group, plus an amount for each active or
// sealed extent.
const (
	extentsFixed  = 128 << 20
	extentsActive = 64
	extentsSealed = 32
)

// measureExtents measures the memory of a group whose 1 TiB volume has ten million dirty extents,
// before and after they are sealed. The extents are discards, which take as much memory as writes
// and little of the log.
func measureExtents(_ context.Context, _ options) (string, error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()

	// An epoch can use at most a quarter of the budget, and all extents must fit in one epoch.
	budget := int64(8 << 30)
	pool := intercept.NewPool(intercept.PoolOptions{LogBudget: budget, MemoryBytes: budget})
	g, err := intercept.Create(filepath.Join(dir, "group"), intercept.Options{
		Pool:       pool,
		EpochBytes: budget / 4,
		Cached:     func(ident.VolumeID) bool { return true },
	})
	if err != nil {
		return "", err
	}
	defer func() { _ = g.Close() }()

	v, err := g.CreateVolume(intercept.VolumeSpec{Name: "v", Size: extentsVolume})
	if err != nil {
		return "", err
	}

	before := heap()
	for range extentsWrites {
		if err := v.Trim(rand.Int64N(extentsVolume/4096)*4096, 4096, false); err != nil {
			return "", err
		}
	}

	active := heap() - before
	list, _, err := v.Uncommitted(0, 1<<30) // a sample, in which adjacent extents are merged
	if err != nil {
		return "", err
	}
	if _, err := g.Seal(context.Background(), ""); err != nil {
		return "", err
	}

	sealed := heap() - before
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench extents`, %s\n\n", machine())
	row(&b, []string{"heap with 10,485,760 extents of 4 KiB on a volume of 1 TiB", "MiB", "bytes per extent", "bound, MiB"})
	b.WriteString("|---|---:|---:|---:|\n")

	for _, x := range []struct {
		name string
		heap int64
		each int64
	}{{"active", active, extentsActive}, {"sealed", sealed, extentsSealed}} {
		row(&b, []string{x.name, fmt.Sprint(x.heap >> 20), fmt.Sprintf("%.1f", float64(x.heap)/extentsWrites),
			fmt.Sprint((extentsFixed + x.each*extentsWrites) >> 20)})
	}

	fmt.Fprintf(&b, "\nThe heap without them: %d MiB. The process held %d MiB at most (both maps at the moment of sealing; "+
		"what the collector had not returned). In a GiB there were %d extents.\n", before>>20, peakMiB(), len(list))
	fmt.Print(b.String())
	return b.String(), nil
}

// heap returns the bytes in use after a collection.
func heap() int64 {
	runtime.GC()
	runtime.GC() // collects the objects that the first run finalized
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// peakMiB is the largest resident set of this process so far.
func peakMiB() int64 {
	b, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(b), "VmHWM:")
	var kib int64
	_, _ = fmt.Sscan(rest, &kib)
	return kib >> 10
}
