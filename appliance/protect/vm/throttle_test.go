package vm

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// The simulated storage serves some requests at once, and queues the others. The clock is simulated
// too.
func TestThrottleUsesSpareCapacity(t *testing.T) {
	for name, storage := range map[string]struct {
		channels int
		latency  time.Duration
	}{
		"disk":            {1, 7 * time.Millisecond},
		"array":           {2, 2 * time.Millisecond},
		"distant cluster": {8, 60 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			const requests = 1000 // for each channel
			busy, th := make(chan struct{}, storage.channels), newThrottle()
			serve := func() error {
				busy <- struct{}{}
				time.Sleep(storage.latency)
				<-busy
				return nil
			}

			shareBeside := func(guests int) float64 {
				ctx, cancel := context.WithTimeout(t.Context(), requests*storage.latency)
				defer cancel()

				var reads atomic.Int64
				var all sync.WaitGroup
				for i := range depthMax + guests {
					all.Go(func() {
						for ctx.Err() == nil {
							if i >= depthMax {
								_ = serve()
							} else if th.do(ctx, serve) == nil {
								reads.Add(1)
							}
						}
					})
				}

				all.Wait()
				return float64(reads.Load()) / float64(requests*storage.channels)
			}

			idle, loaded, again := shareBeside(0), shareBeside(16), shareBeside(0) // without the throttle, loaded would be a third
			if t.Logf("%s: the scan gets %.2f, %.2f and %.2f", name, idle, loaded, again); idle < 0.95 || loaded > 0.08 || loaded == 0 || again < 0.85 {
				t.Fail()
			}
		})
	}
}
