package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"time"
)

// sampleInterval is how often the number of concurrent tests is adjusted.
const sampleInterval = 200 * time.Millisecond

// schedule runs the jobs in order and passes each result to done. It runs two tests for each processor, and more, up to
// limit, only while processor time is left idle. A fixed number would either waste the time in which tests wait, or slow
// busy tests down until the product's own timeouts expire.
func schedule(ctx context.Context, jobs []*job, limit int, done func(result)) {
	limit = max(limit, 1)
	minimum := min(2*runtime.GOMAXPROCS(0), limit)
	results := make(chan result)
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()
	previous := readCPUTimes()
	for slots, running := minimum, 0; ; {
		for ; running < slots && len(jobs) > 0 && ctx.Err() == nil; jobs = jobs[1:] {
			running++
			go func(j *job) { results <- j.run(ctx) }(jobs[0])
		}
		if running == 0 {
			return
		}
		select {
		case r := <-results:
			running--
			if ctx.Err() == nil {
				done(r)
			}
		case <-tick.C:
			now := readCPUTimes()
			slots = min(max(nextSlots(slots, running, now.idleSince(previous)), minimum), limit)
			previous = now
		}
	}
}

// nextSlots returns how many tests should run, given the share of processor time that was idle.
func nextSlots(slots, running int, idle float64) int {
	switch {
	case idle > 0.15:
		return running + 1
	case idle < 0.03:
		return slots - 1
	default:
		return slots
	}
}

// cpuTimes are the counters of all processors together, in clock ticks.
type cpuTimes struct{ idle, total uint64 }

// readCPUTimes returns zeroes if /proc/stat cannot be read. The machine then counts as busy.
func readCPUTimes() cpuTimes {
	text, _ := os.ReadFile("/proc/stat")
	var user, nice, system, idle, ioWait, irq, softIRQ uint64
	_, _ = fmt.Sscanf(string(text), "cpu %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &ioWait, &irq, &softIRQ)
	// Time spent waiting for the disk is not idle: more tests would only wait for it too.
	return cpuTimes{idle: idle, total: user + nice + system + idle + ioWait + irq + softIRQ}
}

func (c cpuTimes) idleSince(earlier cpuTimes) float64 {
	if c.total <= earlier.total || c.idle < earlier.idle {
		return 0
	}
	return float64(c.idle-earlier.idle) / float64(c.total-earlier.total)
}
