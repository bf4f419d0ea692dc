package intercept

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// LatencyBuckets is the number of buckets in a Latency. Bucket i counts the operations that
	// took less than LatencyBound(i) and fit no earlier bucket. The last bucket counts all slower
	// ones.
	LatencyBuckets = 23

	latencyShift = 12               // the first bound is 2^12 ns, about 4 µs; the bounds double up to 8.6 s
	latencyEvery = 10 * time.Second // length of the interval that Volume.Latency reports
)

// LatencyBound returns the exclusive upper bound of bucket i, for 0 <= i < LatencyBuckets-1.
func LatencyBound(i int) time.Duration { return 1 << (latencyShift + i) }

// Operation is a kind of request whose latency is measured.
type Operation uint8

// The operations.
const (
	OpRead Operation = iota
	OpWrite
	OpFlush
	NumOperations
)

var operationNames = [NumOperations]string{"read", "write", "flush"}

func (o Operation) String() string { return operationNames[o] }

// Latency is a histogram of operation times, measured from the frontend's call to the volume until
// the volume acknowledges it. Each operation in a batch counts with the time of the whole batch.
type Latency struct {
	Buckets [LatencyBuckets]uint64 // number of operations
	Sum     time.Duration
}

// Ops is the number of operations.
func (l *Latency) Ops() (n uint64) {
	for _, c := range l.Buckets {
		n += c
	}
	return n
}

// Quantile estimates the q-quantile, for 0 < q <= 1, assuming that operations are spread evenly
// within a bucket. It returns 0 if there are no operations, and never more than the last bound.
func (l *Latency) Quantile(q float64) time.Duration {
	rank, below := q*float64(l.Ops()), 0.0
	for i, c := range l.Buckets {
		if c == 0 || below+float64(c) < rank {
			below += float64(c)
			continue
		}

		if i == LatencyBuckets-1 {
			return LatencyBound(i - 1)
		}

		low := time.Duration(0)
		if i > 0 {
			low = LatencyBound(i - 1)
		}
		return low + time.Duration((rank-below)/float64(c)*float64(LatencyBound(i)-low))
	}

	return 0
}

// minus returns the difference between l and an earlier reading.
func (l *Latency) minus(was *Latency) Latency {
	d := Latency{Sum: l.Sum - was.Sum}
	for i := range d.Buckets {
		d.Buckets[i] = l.Buckets[i] - was.Buckets[i]
	}
	return d
}

// latencyHistogram records the durations of one kind of operation. Recording takes two atomic
// additions and no lock.
type latencyHistogram struct {
	buckets [LatencyBuckets]atomic.Uint64
	sum     atomic.Int64 // nanoseconds
}

// clockZero is the origin of clock. Measuring the time since it reads only the monotonic clock.
var clockZero = time.Now()

func clock() time.Duration { return time.Since(clockZero) }

// add records n operations that started at the clock reading began and have just ended.
func (s *latencyHistogram) add(began time.Duration, n int) {
	if n == 0 {
		return
	}
	took := clock() - began
	s.buckets[latencyBucket(took)].Add(uint64(n))
	s.sum.Add(int64(took) * int64(n))
}

// latencyBucket returns the bucket of a duration.
func latencyBucket(took time.Duration) int {
	return min(bits.Len64(uint64(took)>>latencyShift), LatencyBuckets-1)
}

// load returns the current counts. A concurrent operation may appear in only one of Buckets and
// Sum.
func (s *latencyHistogram) load() (l Latency) {
	for i := range l.Buckets {
		l.Buckets[i] = s.buckets[i].Load()
	}
	l.Sum = time.Duration(s.sum.Load())
	return l
}

// latency measures the operations of a volume. Only the sampling goroutine uses was and at.
type latency struct {
	histograms [NumOperations]latencyHistogram
	was        [NumOperations]Latency // totals at the end of the last interval
	at         time.Time              // when the last interval ended
	last       atomic.Pointer[[NumOperations]Latency]
}

// sample ends the current interval if latencyEvery has passed.
func (l *latency) sample(now time.Time) {
	took := now.Sub(l.at)
	if l.at.IsZero() {
		l.at = now
		return
	}

	if took >= 0 && took < latencyEvery {
		return
	}

	var grown [NumOperations]Latency
	for op := range grown {
		is := l.histograms[op].load()
		grown[op] = is.minus(&l.was[op])
		l.was[op] = is
	}

	l.at = now
	l.last.Store(&grown)
}

// Latency returns the histograms for one kind of operation: since the group was opened, and for the
// last full ten-second interval. It is safe for concurrent use.
func (v *Volume) Latency(op Operation) (all, last Latency) {
	if p := v.latency.last.Load(); p != nil {
		last = p[op]
	}
	return v.latency.histograms[op].load(), last
}
