package intercept

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
)

// A large write pauses once, and only after it has delayed a flush of another volume. The times are
// simulated.
func TestFloodYieldsToFlushes(t *testing.T) {
	const syncTime = 10 * time.Millisecond
	for _, c := range []struct {
		name               string
		flooded, neighbour int // bytes written to each volume before the flush
		ownFlush           bool
		want               time.Duration
	}{
		{"the neighbour flushes", mib / 2, 4096, false, syncTime},
		{"the flooded volume flushes", mib / 2, 4096, true, 0},
		{"both are flooded", mib / 2, mib / 2, false, 0},
		{"too little to delay a flush", largeWriteBytes, 4096, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := vfstest.NewMem(1)
			g, err := Create(scenarioDir, Options{
				FS:            m,
				LogBudget:     64 * mib,
				SegmentBytes:  4 * mib,
				EpochInterval: time.Hour,
			})
			if err != nil {
				t.Fatal(err)
			}
			defer closeGroup(t, g)

			flooded, flushing := mustCreateVolume(t, g, "a", mib), mustCreateVolume(t, g, "b", mib)
			flooded.cached.Store(true)
			flushing.cached.Store(true)
			mustWrite(t, flushing, 0, fill(1, c.neighbour))
			mustWrite(t, flooded, 0, fill(2, c.flooded))

			if c.ownFlush {
				flushing = flooded
			}

			synctest.Wait()
			m.SetHook(func(op vfstest.Op) error {
				if strings.HasPrefix(op.Name, "sync") {
					time.Sleep(syncTime)
				}
				return nil
			})

			began := time.Now()
			if err := flushing.Flush(); err != nil {
				t.Fatal(err)
			}

			m.SetHook(nil)
			syncs := time.Since(began) / syncTime // one for each segment
			for _, want := range []time.Duration{c.want * syncs, 0} {
				began := time.Now()
				if mustWrite(t, flooded, 0, fill(3, largeWriteBytes)); time.Since(began) != want || syncs == 0 {
					t.Errorf("%s: after %d syncs, the write paused for %v, want %v", c.name, syncs, time.Since(began), want)
				}
			}
		})
	}
}
