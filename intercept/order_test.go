package intercept

import (
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/target"
)

// A write waits for the end of a hold when its connection breaks. It is sent again over another path, answered, and newer
// contentOf is written there: that stays.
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
		for i := range 50 { // what else waits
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

// A throttle delays the answer to a write and not the write: one that came before others is not stored after them. When
// hosts are not slowed down any more, all are answered.
func TestThrottledWriteIsStored(t *testing.T) {
	g, _ := create(t, testOptions())
	v := mustCreateVolume(t, g, "v", 16*mib)
	at := time.Now()
	g.meter.commit(1, at, at.Add(time.Second))
	g.SetHardThrottle(true)
	mustWrite(t, v, mib, fill(7, 8*mib)) // answers wait for 8 s from here on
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
