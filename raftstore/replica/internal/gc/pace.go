package gc

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

const (
	busyDivisor = 8 // on a busy node, deduplication gets one core in this many

	// transferGap is the time after a large read or write for which a restore or a first copy
	// counts as still running.
	transferGap = 2 * time.Second

	// loadInterval is the shortest time over which the load is measured. The kernel counts it in
	// ticks.
	loadInterval = 500 * time.Millisecond
	kernelTick   = 10 * time.Millisecond
)

// pacer decides how many cores deduplication uses. Only charge may be called concurrently.
type pacer struct {
	cores   int // that the node may use
	workers int // for which there is memory

	spent    atomic.Int64 // processor time of deduplication since the last sample, in nanoseconds
	previous loadSample
	free     float64 // cores that deduplication could have used between the last two samples
}

// loadSample is a reading of the processor time that all programs on the computer have used.
// Waiting for a disk counts half, because some of it is caused by deduplication itself.
type loadSample struct {
	at    time.Time
	busy  time.Duration
	cores int // 0 if the load is unknown
}

func sampleLoad() loadSample {
	s := loadSample{at: time.Now()}
	stat, _ := os.ReadFile("/proc/stat") // parsing then fails
	var user, nice, system, idle, waiting int64
	if _, err := fmt.Sscanf(string(stat), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &waiting); err == nil {
		s.busy, s.cores = time.Duration(user+nice+system+waiting/2)*kernelTick, strings.Count(string(stat), "\ncpu")
	}
	return s
}

// charge calls f, and counts the processor time of the calling goroutine as that of deduplication.
func (p *pacer) charge(f func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	before := threadTime()
	f()
	p.spent.Add(threadTime() - before)
}

func threadTime() int64 {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // Linux always has this clock
	return t.Nano()
}

// observe updates the estimate of the free cores. Other work counts twice, because it might use
// more if it did not have to compete.
func (p *pacer) observe(s loadSample) {
	elapsed := s.at.Sub(p.previous.at)
	if elapsed < loadInterval {
		return
	}
	others := s.busy - p.previous.busy - time.Duration(p.spent.Swap(0))
	p.free = float64(p.cores) / 2
	if s.cores > 0 && p.previous.cores > 0 {
		p.free = float64(s.cores) - 2*others.Seconds()/elapsed.Seconds()
	}
	p.previous = s
}

// plan returns the number of workers for a pack, and the pause after it as a multiple of the time
// that it takes. During a transfer, free cores stay unused, because the transfer may be waiting for
// the same disks.
func (p *pacer) plan(transferring bool) (workers int, pause float64) {
	share := float64(p.cores) / busyDivisor
	if !transferring {
		share = max(share, p.free)
	}
	return max(1, min(int(math.Ceil(share)), p.workers)), max(0, 1/share-1)
}
