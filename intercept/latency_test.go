package intercept

import (
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/target"
)

// Each duration falls into the bucket whose bounds enclose it.
func TestLatencyBucket(t *testing.T) {
	for i := range LatencyBuckets - 1 {
		bound := LatencyBound(i)
		if got := latencyBucket(bound - 1); got != i {
			t.Errorf("%v is in bucket %d, want %d", bound-1, got, i)
		}
		if got := latencyBucket(bound); got != i+1 {
			t.Errorf("%v is in bucket %d, want %d", bound, got, i+1)
		}
	}

	if got := latencyBucket(0); got != 0 {
		t.Errorf("0 is in bucket %d", got)
	}
	if got := latencyBucket(time.Hour); got != LatencyBuckets-1 {
		t.Errorf("an hour is in bucket %d, want the last", got)
	}
}

// A quantile estimate lies in the same bucket as the true value, so it is off by at most a factor
// of two.
func TestLatencyQuantile(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		took := rapid.SliceOfN(rapid.Int64Range(0, int64(LatencyBound(LatencyBuckets-2))-1), 1, 50).Draw(t, "took")
		q := rapid.Float64Range(0.01, 1).Draw(t, "q")
		var l Latency
		for _, d := range took {
			l.Buckets[latencyBucket(time.Duration(d))]++
		}

		got := l.Quantile(q)
		below, to := 0, 0 // operations in buckets below the estimate's, and up to and including it
		for _, d := range took {
			if bound := upper(time.Duration(d)); bound < got {
				below++
			}
			if lowerOf(time.Duration(d)) <= got {
				to++
			}
		}

		if rank := q * float64(len(took)); float64(below) > rank || float64(to) < rank {
			t.Fatalf("%v of %v is said to be %v", q, took, got)
		}
	})

	if got := (&Latency{}).Quantile(0.5); got != 0 {
		t.Errorf("without operations: %v", got)
	}

	var slow Latency
	slow.Buckets[LatencyBuckets-1] = 1
	if got := slow.Quantile(0.99); got != LatencyBound(LatencyBuckets-2) {
		t.Errorf("beyond the last bound: %v", got)
	}
}

func upper(d time.Duration) time.Duration { return LatencyBound(latencyBucket(d)) }

func lowerOf(d time.Duration) time.Duration {
	if i := latencyBucket(d); i > 0 {
		return LatencyBound(i - 1)
	}
	return 0
}

// Every completed operation is measured once, including each one of a batch. Rejected operations
// are not measured.
func TestLatencyCounts(t *testing.T) {
	g, _ := create(t, Options{})
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", 1<<20)
	p := make([]byte, 4096)
	ops := []target.WriteOp{{Data: p}, {Data: p, Off: 4096}, {Data: p, Off: v.Size()}}
	v.WriteBatch(ops)

	if ops[0].Err != nil || ops[1].Err != nil || ops[2].Err == nil {
		t.Fatalf("%v, %v, %v", ops[0].Err, ops[1].Err, ops[2].Err)
	}

	for _, err := range []error{v.WriteAt(p, 0, false), v.WriteAt(p, 0, true), v.ReadAt(p, 0), v.Flush()} {
		if err != nil {
			t.Fatal(err)
		}
	}

	if v.ReadAt(p, v.Size()) == nil {
		t.Fatal("a read beyond the end is answered")
	}

	for op, want := range map[Operation]uint64{OpRead: 1, OpWrite: 4, OpFlush: 1} {
		if all, _ := v.Latency(op); all.Ops() != want || all.Sum <= 0 {
			t.Errorf("%v: %d operations in %v, want %d", op, all.Ops(), all.Sum, want)
		}
	}
}

// The recent latency covers the last full interval, and is empty if that interval was idle.
func TestLatencyInterval(t *testing.T) {
	var v Volume
	at := func(d time.Duration) uint64 {
		v.latency.sample(time.Unix(1e9, 0).Add(d))
		_, last := v.Latency(OpWrite)
		return last.Ops()
	}

	steps := []struct {
		at   time.Duration
		add  int
		want uint64
	}{
		{0, 4, 0}, {latencyEvery - 1, 0, 0}, {latencyEvery, 0, 4}, {3 * latencyEvery / 2, 1, 4},
		{2 * latencyEvery, 0, 1}, {3 * latencyEvery, 0, 0}, {latencyEvery, 2, 0}, {2 * latencyEvery, 0, 2},
	}

	for i, s := range steps {
		if got := at(s.at); got != s.want {
			t.Errorf("step %d, at %v: %d operations of late, want %d", i, s.at, got, s.want)
		}
		v.latency.histograms[OpWrite].add(clock(), s.add)
	}

	if all, _ := v.Latency(OpWrite); all.Ops() != 7 {
		t.Errorf("%d operations, want 7", all.Ops())
	}
}

// Measuring allocates nothing.
func TestLatencyAllocates(t *testing.T) {
	var s latencyHistogram
	if n := testing.AllocsPerRun(100, func() { s.add(clock(), 3) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// BenchmarkLatency measures the overhead per operation: two clock readings and two additions.
func BenchmarkLatency(b *testing.B) {
	var s latencyHistogram
	b.ReportAllocs()
	for b.Loop() {
		s.add(clock(), 1)
	}
}
