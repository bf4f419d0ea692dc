package intercept

import (
	"math/bits"
	"sync/atomic"
	"time"
)

const (
	// LatencyBuckets is how many buckets a Latency has: bucket i holds what took less than LatencyBound(i), the last one
	// everything that took longer.
	LatencyBuckets = 23

	latencyShift = 12               // the first bound is 2^12 ns, about 4 µs, each further one twice that, up to 8.6 s
	latencyEvery = 10 * time.Second // of an interval of which Volume.Latency tells
)

// LatencyBound is below what the operations of bucket i stayed; 0 <= i < LatencyBuckets-1.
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

// Latency is how long operations took, from when a frontend handed one to the volume until it was answered there. An
// operation of a batch takes as long as the batch.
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

// Quantile estimates below which duration the fraction q of the operations stayed, 0 < q <= 1: in the bucket where it falls
// they count as evenly spread. Without operations it is 0; beyond the last bound it is that bound.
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

// minus is what was added since an earlier moment.
func (l *Latency) minus(was *Latency) Latency {
	d := Latency{Sum: l.Sum - was.Sum}
	for i := range d.Buckets {
		d.Buckets[i] = l.Buckets[i] - was.Buckets[i]
	}
	return d
}

// latencyHistogram counts how long the operations of one kind took. Counting takes two additions and no lock.
type latencyHistogram struct {
	buckets [LatencyBuckets]atomic.Uint64
	sum     atomic.Int64 // nanoseconds
}

// clockZero is what readings of the clock count from: a difference to it is one reading of the monotonic clock alone.
var clockZero = time.Now()

func clock() time.Duration { return time.Since(clockZero) }

// add counts n operations, each begun at a reading of clock and ended now.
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

// load may see an operation in one of both figures only.
func (s *latencyHistogram) load() (l Latency) {
	for i := range l.Buckets {
		l.Buckets[i] = s.buckets[i].Load()
	}
	l.Sum = time.Duration(s.sum.Load())
	return l
}

// latency measures the operations of a volume. was and at belong to the sampler.
type latency struct {
	histograms [NumOperations]latencyHistogram
	was        [NumOperations]Latency // at the end of the last interval
	at         time.Time              // of that end
	last       atomic.Pointer[[NumOperations]Latency]
}

// sample ends an interval if it is time.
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

// Latency returns how long the operations of a kind took: all since the group was opened, and those of the last full
// interval of ten seconds. Safe for concurrent use.
func (v *Volume) Latency(op Operation) (all, last Latency) {
	if p := v.latency.last.Load(); p != nil {
		last = p[op]
	}
	return v.latency.histograms[op].load(), last
}
