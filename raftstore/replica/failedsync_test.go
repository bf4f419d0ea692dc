package replica

import (
	"fmt"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// failedSync is the state left by a process that exited after a failed sync.
type failedSync struct {
	mem   *vfstest.Mem
	file  string
	there int // points that could be read
}

// TestPowerLossAfterFailedSync fails syncs of a node's files, and ends the process. The next
// process ingests more points, and then power is lost. Every point that either process ingested
// must be intact.
func TestPowerLossAfterFailedSync(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	src := newSource(t, seed)
	src.addVolume(300 << 10)
	points := src.seals(8)
	d := &durabletest.Disk{Mem: vfstest.NewMem(seed)}
	var mu sync.Mutex
	var ends []failedSync
	there := 0
	d.Syncing = func(name string) {
		mu.Lock()
		defer mu.Unlock()
		ends = append(ends, failedSync{d.Mem.IfSyncFailed(name), name, there})
	}

	n := newNode(t, d, src, nil)
	for i, p := range points[:6] {
		n.Advance(p.entry)
		n.wait(p, false)
		mu.Lock()
		there = i + 1
		mu.Unlock()
	}

	n.close()

	for i, end := range ends {
		t.Run(fmt.Sprintf("%d %s", i, end.file), func(t *testing.T) {
			n := newNode(t, &durabletest.Disk{Mem: end.mem}, src, nil)
			for _, p := range points[:end.there] {
				n.check(p)
			}

			for _, p := range points {
				n.Advance(p.entry)
				n.wait(p, false)
			}

			lost := newNode(t, &durabletest.Disk{Mem: end.mem.IfPowerLost()}, src, nil)
			for _, p := range points {
				lost.check(p)
			}
		})
	}
}
