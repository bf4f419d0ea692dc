package replicate

import (
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/replicate/stages"
)

// The CPU time of a turn is the difference of two readings of a thread's clock. It is meaningless,
// and may be negative, if the goroutine moves to another thread in between.
func TestTurnStaysOnItsThread(t *testing.T) {
	share := newShare(Options{Pool: NewPool(PoolOptions{})}, stages.NewMeter(time.Now))
	end, err := share.AcquireCPU(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer end()

	thread := unix.Gettid()
	for range 100 {
		// Unless the thread is reserved, the new goroutine takes it over and ends it.
		var other sync.WaitGroup
		other.Add(1)
		goBackground(other.Done)
		other.Wait()

		if now := unix.Gettid(); now != thread {
			t.Fatalf("the turn began on thread %d and continues on %d", thread, now)
		}
	}
}
