package stamp

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"
)

// Device is one connection to a volume, as a workload uses it. Methods are called from several
// goroutines at once.
type Device interface {
	WriteAt(p []byte, off int64, fua bool) error
	WriteZeroes(off, n int64) error
	Flush() error
}

// Workload configures random requests to the volumes of a group.
type Workload struct {
	Seed     uint64
	InFlight int // requests in flight for each device
	Blocks   int64
	// OpsMax is the number of requests per device after which the workload ends. With 0, it runs
	// until the context is done or an error occurs.
	OpsMax int
	// Pause is a delay before each request. It limits how much a long workload writes.
	Pause time.Duration
}

// Run sends requests to devs, where devs[i] is the volume volumes[i]. Each writer stops at its
// first error, when ctx is done, or at OpsMax. Half of the requests go to a small hot area, so that
// blocks are overwritten while earlier writes to them are in flight. Run returns the writers'
// errors; the end of ctx is not an error.
func (w Workload) Run(ctx context.Context, h *History, devs []Device, volumes []uint32) error {
	var wg sync.WaitGroup
	errs := make([]error, len(devs)*w.InFlight)
	for i, dev := range devs {
		for j := range w.InFlight {
			n := i*w.InFlight + j
			rng := rand.New(rand.NewPCG(w.Seed, uint64(n)))
			wg.Go(func() { errs[n] = w.writer(ctx, h, dev, volumes[i], rng) })
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}

// writer keeps one request in flight.
func (w Workload) writer(ctx context.Context, h *History, dev Device, volume uint32, rng *rand.Rand) error {
	buf := make([]byte, 64*BlockSize)
	for i := 0; w.OpsMax == 0 || i < (w.OpsMax+w.InFlight-1)/w.InFlight; i++ {
		if w.Pause > 0 {
			timer := time.NewTimer(w.Pause)
			select {
			case <-ctx.Done():
				timer.Stop()
			case <-timer.C:
			}
		}

		if ctx.Err() != nil {
			return nil
		}
		if err := w.request(h, dev, volume, rng, buf); err != nil {
			return err
		}
	}

	return nil
}

// request sends one random request. Most are single-block writes; the rest are longer writes,
// zeroing requests, FUA writes and flushes.
func (w Workload) request(h *History, dev Device, volume uint32, rng *rand.Rand, buf []byte) error {
	kind := rng.IntN(100)
	if kind < 3 {
		return h.Flush(dev.Flush)
	}

	blocks := int64(1)
	switch n := rng.IntN(20); {
	case n == 0:
		blocks = 1 + rng.Int64N(64)
	case n < 6:
		blocks = 1 + rng.Int64N(8)
	}

	span := w.Blocks
	if rng.IntN(2) == 0 {
		span = max(64, w.Blocks/64)
	}

	blocks = min(blocks, span)
	place := Place{volume, rng.Int64N(span - blocks + 1)}
	op := h.Submit(place, blocks, kind < 7, kind >= 7 && kind < 10)
	var err error
	if op.Zero {
		err = dev.WriteZeroes(place.Block*BlockSize, blocks*BlockSize)
	} else {
		h.Payload(op, buf[:blocks*BlockSize])
		err = dev.WriteAt(buf[:blocks*BlockSize], place.Block*BlockSize, op.FUA)
	}

	if err == nil {
		h.Answer(op)
	}
	return err
}
