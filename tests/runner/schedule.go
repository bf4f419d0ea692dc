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

// slotsPerProcessor is how many ordinary tests share a processor that is never idle. A heavy test
// takes that many slots.
const slotsPerProcessor = 2

func (j *job) slots() int {
	if j.heavy {
		return slotsPerProcessor
	}
	return 1
}

// queue holds the jobs that have not started, and counts the slots of those that run.
type queue struct {
	heavy, ordinary []*job
	processors      int
	runningHeavy    int
	used            int
}

func newQueue(jobs []*job, processors int) *queue {
	q := &queue{processors: processors}
	for _, j := range jobs {
		if j.heavy {
			q.heavy = append(q.heavy, j)
		} else {
			q.ordinary = append(q.ordinary, j)
		}
	}
	return q
}

// take returns the next job to start, or nil. Heavy jobs go first, one for each processor. Idle
// time beside them is filled from the end of the queue, because those jobs are short and soon give
// the processor back.
func (q *queue) take(slots int) (j *job) {
	switch last := len(q.ordinary) - 1; {
	case q.used >= slots:
		return nil
	case len(q.heavy) > 0 && q.runningHeavy < q.processors:
		j, q.heavy = q.heavy[0], q.heavy[1:]
		q.runningHeavy++
	case last < 0:
		return nil
	case q.runningHeavy > 0:
		j, q.ordinary = q.ordinary[last], q.ordinary[:last]
	default:
		j, q.ordinary = q.ordinary[0], q.ordinary[1:]
	}

	q.used += j.slots()
	return j
}

func (q *queue) finish(j *job) {
	q.used -= j.slots()
	if j.heavy {
		q.runningHeavy--
	}
}

// schedule runs the jobs and passes each result to done. It fills slotsPerProcessor slots for each
// processor, and more, up to limit, only while processor time is left idle. A fixed number would
// either waste the time in which tests wait, or slow busy tests down until the product's own
// timeouts expire.
func schedule(ctx context.Context, jobs []*job, limit int, done func(result)) {
	q := newQueue(jobs, runtime.GOMAXPROCS(0))
	limit = max(limit, 1)
	minimum := min(slotsPerProcessor*q.processors, limit)
	results := make(chan result)
	tick := time.NewTicker(sampleInterval)
	defer tick.Stop()

	previous := readCPUTimes()
	for slots := minimum; ; {
		for ctx.Err() == nil {
			j := q.take(slots)
			if j == nil {
				break
			}
			go func() { results <- j.run(ctx) }()
		}

		if q.used == 0 {
			return
		}

		select {
		case r := <-results:
			q.finish(r.job)
			if ctx.Err() == nil {
				done(r)
			}
		case <-tick.C:
			now := readCPUTimes()
			slots = min(max(nextSlots(slots, q.used, now.idleSince(previous)), minimum), limit)
			previous = now
		}
	}
}

// nextSlots returns how many slots should be filled, given the share of processor time that was
// idle.
func nextSlots(slots, running int, idle float64) int {
	switch {
	case idle > 0.08:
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
