package intercept

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/tests/testenv"
)

// A disk can stop at any operation, and so can a pair that is on hold. The status and the alerts
// are needed most at that time.
func TestStatusDoesNotWaitForTheDisk(t *testing.T) {
	g, m := memGroup(t)
	var operations atomic.Int64
	m.SetHook(func(op vfstest.Op) error {
		operations.Add(1)
		read := make(chan struct{})
		go func() {
			defer close(read)
			readStatus(g)
		}()

		select {
		case <-read:
		case <-time.After(testenv.WaitLimit):
			t.Errorf("the status waits for the %s of %s", op.Name, op.Path)
		}

		return nil
	})

	v := mustCreateVolume(t, g, "v", 64<<10)
	for i := range 3 {
		mustWrite(t, v, int64(i)*8192, fill(byte(i+1), 4096))
		end := seal(t, g, "")
		commitOne(t, g)
		awaitDestaged(t, g, end)
	}

	m.SetHook(nil)
	closeGroup(t, g)
	if operations.Load() == 0 {
		t.Error("the disk was not used")
	}
}

// readStatus makes the calls from which the gateway builds the status of a group.
func readStatus(g *Group) {
	_, _, _, _, _ = g.Ledger(), g.Timeline(), g.Pending(), g.SyncStatus(), g.Err()
	_, _ = g.NeedsRounds(), g.LocalCopy()
	for _, v := range g.Volumes() {
		_ = v.Stats()
	}
}
