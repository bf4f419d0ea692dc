package scsi

import (
	"runtime"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/target/memory"
)

// Spans that conflict are never held together, all are granted, and nothing is left behind.
func TestRangeLockExcludes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var l rangeLock
		var mu sync.Mutex
		held := map[*span]bool{}
		var wg sync.WaitGroup
		for range rapid.IntRange(1, 40).Draw(t, "commands") {
			off := rapid.Int64Range(0, 20).Draw(t, "off")
			n := rapid.Int64Range(0, 8).Draw(t, "n")
			exclusive := rapid.Bool().Draw(t, "exclusive")
			wg.Go(func() {
				var s span
				l.lock(&s, off, n, exclusive)

				mu.Lock()
				for o := range held {
					if o.conflicts(&s) {
						t.Errorf("[%d,%d) is held beside [%d,%d)", s.off, s.end, o.off, o.end)
					}
				}

				held[&s] = true
				mu.Unlock()
				mu.Lock()
				delete(held, &s)
				mu.Unlock()
				l.unlock(&s)
			})
		}

		wg.Wait()
		if len(l.spans) != 0 {
			t.Errorf("%d spans are left", len(l.spans))
		}
	})
}

// An atomic command does not starve behind a stream of writes: those that come after it wait for
// it.
func TestRangeLockOrder(t *testing.T) {
	var l rangeLock
	var first, atomic, later span
	l.lock(&first, 0, 10, false)
	order := make(chan string, 2)

	entered := func(n int) { // waits until n spans are in the queue
		for {
			l.mu.Lock()
			got := len(l.spans)
			l.mu.Unlock()
			if got == n {
				return
			}
		}
	}

	go func() { l.lock(&atomic, 5, 10, true); order <- "atomic"; l.unlock(&atomic) }()
	entered(2)
	go func() { l.lock(&later, 5, 10, false); order <- "later"; l.unlock(&later) }()
	entered(3)
	l.unlock(&first)

	if a, b := <-order, <-order; a != "atomic" || b != "later" {
		t.Errorf("granted %s, then %s", a, b)
	}
}

// A batch of writes does not deadlock with an atomic command that covers several of them: no span
// of a batch queues behind one that waits for another span of that batch.
func TestRangeLockOfBatch(t *testing.T) {
	u, err := NewUnit(memory.New(1<<20, 512), Identity{})
	if err != nil {
		t.Fatal(err)
	}

	entered := func(n int) int { // waits until at least n spans are in the queue
		for {
			u.ranges.mu.Lock()
			got := len(u.ranges.spans)
			u.ranges.mu.Unlock()
			if got >= n {
				return got
			}
			runtime.Gosched()
		}
	}

	var first, atomic span
	u.ranges.lock(&first, 512, 512, true)
	var b Batch
	n := u.Attach("iqn.a,i,0x1")
	for i := range int64(3) {
		b.Add(&Op{nexus: n, off: 512 * i, n: 512}, make([]byte, 512))
	}

	ended := make(chan struct{}, 2)
	go func() { b.Run(); ended <- struct{}{} }()
	queued := entered(3) // the second write waits

	go func() {
		u.ranges.lock(&atomic, 0, 3*512, true)
		u.ranges.unlock(&atomic)
		ended <- struct{}{}
	}()

	entered(queued + 1)
	u.ranges.unlock(&first)

	for range 2 {
		select {
		case <-ended:
		case <-time.After(10 * time.Second):
			t.Fatal("the writes and the atomic command wait for each other")
		}
	}
}
