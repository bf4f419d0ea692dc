package blocksync

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/weirstor/weir/replicate/rpc"
)

// simulate fetches batches over a link with 40 ms of delay, from a node that compresses one in 80
// ms on each of its two cores. It returns the percentage of fast replies.
func simulate(t *testing.T, b *bottleneck, megabits time.Duration) (percent int) {
	const batches = 1000
	use := func(resource chan struct{}, d time.Duration) {
		resource <- struct{}{}
		time.Sleep(d)
		<-resource
	}

	cores, link, inFlight, fast := make(chan struct{}, 2), make(chan struct{}, 1), semaphore.NewWeighted(8), 0
	var calls sync.WaitGroup
	for range batches {
		if err := inFlight.Acquire(t.Context(), 1); err != nil {
			t.Fatal(err)
		}

		reply, began, sending := &rpc.ReadBlocksReply{Fast: b.isProcessor()}, time.Now(), 10*time.Second/megabits
		if reply.Fast {
			fast, sending = fast+1, sending*3/2
		}

		calls.Go(func() {
			defer inFlight.Release(1)
			if !reply.Fast {
				use(cores, 80*time.Millisecond)
				reply.CompressUs = time.Since(began).Microseconds()
			}
			for range 10 { // the replies share the link
				use(link, sending/10)
			}
			time.Sleep(40 * time.Millisecond)
			b.observe(reply, readBlocks, time.Since(began))
		})
	}

	calls.Wait()
	return fast * 100 / batches
}

func TestCompressionFollowsTheBottleneck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b bottleneck // the link's speed changes during one transfer
		for _, c := range []struct{ megabits, least, most int }{{100, 0, 0}, {10_000, 90, 99}, {100, 0, 1}, {1000, 70, 99}, {1, 0, 1}} {
			if fast := simulate(t, &b, time.Duration(c.megabits)); fast < c.least || fast > c.most {
				t.Errorf("%d %% of the replies are fast, want %+v", fast, c)
			}
		}
	})
}
