package intercept

import (
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/target"
)

// A held write loses its connection. It is resent over another path and acknowledged, and then
// overwritten. The newer content must stay.
func TestHeldWriteKeepsItsPlace(t *testing.T) {
	g, _ := create(t, testOptions())
	v := mustCreateVolume(t, g, "v", 4*mib)
	for round := range 20 {
		g.Hold()

		var all sync.WaitGroup
		store := func(ops ...target.WriteOp) {
			p := v.Turn(nil)
			p.Take()

			all.Go(func() {
				for _, op := range ops {
					if err := p.WriteAt(op.Data, op.Off, op.FUA); err != nil {
						t.Error(err)
					}
				}
				p.Leave()
				if err := p.Await(false); err != nil {
					t.Error(err)
				}
			})
		}

		for i := range 50 { // other waiting writes
			store(target.WriteOp{Data: fill(3, 4096), Off: int64(i+1) * 4096})
		}

		long := fill(1, mib) // several batches of the log
		store(target.WriteOp{Data: fill(3, 4096), Off: 2 * mib}, target.WriteOp{Data: long})
		again := v.Turn(nil)
		again.Take()

		all.Go(func() {
			if err := again.WriteAt(long, 0, false); err != nil {
				t.Error(err)
			}
			again.Leave()
			if err := again.Await(false); err != nil {
				t.Error(err)
			}
			mustWrite(t, v, 0, fill(2, len(long)))
		})

		g.Release()
		all.Wait()
		same(t, "the volume", contentOf(t, v)[:len(long)], fill(2, len(long)))

		if t.Failed() {
			t.Fatalf("round %d", round)
		}

		seal(t, g, "")
		g.SetReplication(false)
	}

	closeGroup(t, g)
}

// A throttle delays a write's acknowledgement, not the write itself, so the write order is kept.
// When throttling ends, all writes are acknowledged.
func TestThrottledWriteIsStored(t *testing.T) {
	g, _ := create(t, testOptions())
	v := mustCreateVolume(t, g, "v", 16*mib)
	at := time.Now()
	g.meter.commit(1, at, at.Add(time.Second))
	g.SetHardThrottle(true)
	mustWrite(t, v, mib, fill(7, 8*mib)) // acknowledgements are delayed by 8 s from here on

	answered := make(chan struct{})
	go func() {
		mustWrite(t, v, 0, fill(1, 4096))
		close(answered)
	}()

	for p := make([]byte, 1); p[0] != 1; {
		if err := v.ReadAt(p, 0); err != nil {
			t.Fatal(err)
		}
	}

	select {
	case <-answered:
		t.Error("the answer did not wait")
	default:
	}

	g.SetHardThrottle(false)
	<-answered
	closeGroup(t, g)
}
