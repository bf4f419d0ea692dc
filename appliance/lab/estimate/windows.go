package estimate

import (
	"bytes"
	"context"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
)

const (
	windowBytes = 4 << 20
	encodersMax = 8 // each needs codec.PieceMemory
)

// window is a part of a disk that the encoder packages.
type window struct {
	place
	weight float64 // how often it was chosen
}

// chooseWindows makes n choices, each in proportion to the price of the samples in a window.
func (s *survey) chooseWindows(n int) (windows []window) {
	var total int64
	sums := make([]int64, len(s.samples))
	for i, sample := range s.samples {
		total += sample.price
		sums[i] = total
	}
	if total == 0 {
		return nil
	}

	for choice := range n {
		_, share := math.Modf(float64(choice+1) * math.Phi)
		sample, _ := slices.BinarySearch(sums, int64(share*float64(total))+1)
		at := s.cells.placeOf(s.samples[sample].number)
		at.off -= at.off % windowBytes

		if i := slices.IndexFunc(windows, func(w window) bool { return w.place == at }); i >= 0 {
			windows[i].weight++
		} else {
			windows = append(windows, window{at, 1})
		}
	}

	return windows
}

// packaging compares the encoder at one effort with the survey. Its fields are weighted sums over
// the windows, for each byte of their price.
type packaging struct {
	weight, wire, seconds float64
}

// calibration is the result of packaging the windows.
type calibration struct {
	mu      sync.Mutex // guards efforts while windows are packaged
	efforts map[codec.Effort]packaging
}

// calibrate packages windows with each effort, until it reaches a limit.
func (s *survey) calibrate(ctx context.Context, efforts []codec.Effort, limit limits) (*calibration, error) {
	c := &calibration{efforts: map[codec.Effort]packaging{}}
	deadline := time.Now().Add(limit.encoding)

	encoders, ctx := errgroup.WithContext(ctx)
	encoders.SetLimit(min(runtime.GOMAXPROCS(0), encodersMax))
	for i, w := range s.chooseWindows(limit.windows) {
		encoders.Go(func() error {
			if i > 0 && time.Now().After(deadline) {
				return nil
			}

			content, err := w.read(make([]byte, windowBytes))
			if err != nil || leaf.IsZero(content) { // a disk in use may have changed since the survey
				return err
			}
			return c.add(ctx, content, w.weight, s.priceOf(bytes.Clone(content)), efforts)
		})
	}

	return c, encoders.Wait()
}

// add packages a window with each effort.
func (c *calibration) add(ctx context.Context, content []byte, weight float64, price int64, efforts []codec.Effort) error {
	for _, effort := range efforts {
		clock := &processorClock{Goroutines: 1}
		wire, err := packagedSize(ctx, content, effort, clock)
		if err != nil {
			return err
		}
		seconds := time.Duration(clock.used.Load()).Seconds()

		c.mu.Lock()
		sums := c.efforts[effort]
		sums.weight += weight
		sums.wire += weight * float64(wire) / float64(price)
		sums.seconds += weight * seconds / float64(price)
		c.efforts[effort] = sums
		c.mu.Unlock()
	}

	return nil
}

// extrapolate returns the bytes of the packs, and the time that all processors of this computer need
// to build them, for content with the given price.
func (c *calibration) extrapolate(effort codec.Effort, price int64) (wire int64, seconds float64) {
	sums := c.efforts[effort]
	if sums.weight == 0 {
		return price, 0
	}
	scale := float64(price) / sums.weight
	return int64(sums.wire * scale), sums.seconds * scale / float64(runtime.GOMAXPROCS(0))
}

// packagedSize returns the bytes of the packs for content, as the piece of a first sync.
func packagedSize(ctx context.Context, content []byte, effort codec.Effort, pool codec.WorkerPool) (wire int64, _ error) {
	size := int64(len(content))
	change := codec.VolumeChange{
		Size:    size,
		Extents: []codec.Extent{{Len: size, Tag: classify.MakeTag(classify.LargeData, classify.Unknown, false)}},
		New:     memoryView(content),
	}

	encoder := codec.NewEncoder(codec.Options{WarmBytes: -1, Crew: pool})
	encoder.SetEffort(effort)
	_, err := encoder.Encode(ctx, []codec.VolumeChange{change}, func(p pack.Pack) error {
		wire += int64(len(p.Bytes))
		return nil
	})
	return wire, err
}

// processorClock is a codec.WorkerPool that adds up the processor time of its work. The elapsed time
// would also count the other programs of a busy server.
type processorClock struct {
	codec.Goroutines
	used atomic.Int64 // nanoseconds
}

func (c *processorClock) AcquireCPU(context.Context, int64) (end func(), _ error) {
	runtime.LockOSThread()
	began := threadTime()
	return func() {
		c.used.Add(threadTime() - began)
		runtime.UnlockOSThread()
	}, nil
}

func threadTime() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &now) // Linux always has this clock
	return now.Nano()
}

// memoryView is a codec.View of a slice.
type memoryView []byte

func (v memoryView) ReadAt(p []byte, off int64) error {
	clear(p[copy(p, v[min(off, int64(len(v))):]):])
	return nil
}
