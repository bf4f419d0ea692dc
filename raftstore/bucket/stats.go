package bucket

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Calls are the kinds of calls that are counted.
var Calls = []string{"put", "get", "stat", "delete"}

// LatencyBounds are the upper bounds, in seconds, of the histogram buckets in CallStats.Latency.
// One more bucket counts slower calls.
var LatencyBounds = []float64{0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30}

// CallStats count the calls of one kind.
type CallStats struct {
	Count   uint64
	Errors  uint64
	Seconds float64  // total duration
	Latency []uint64 // histogram of the calls by LatencyBounds
}

// Stats describes the traffic between a node and its bucket since the node started.
type Stats struct {
	Written, Read int64 // bytes of content
	CacheHits     int64
	CacheBytes    int64
	Calls         map[string]CallStats
	Err           error     // error of the latest call; nil if that call succeeded
	Since         time.Time // time of the first failure since the last success
}

type stats struct {
	written, read, hits atomic.Int64

	mu    sync.Mutex
	calls map[string]*CallStats
	err   error
	since time.Time
}

// call records one call. ErrNotFound and ErrExists are normal responses and do not count as errors.
func (s *stats) call(what string, took time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.calls == nil {
		s.calls = map[string]*CallStats{}
	}

	c := s.calls[what]
	if c == nil {
		c = &CallStats{Latency: make([]uint64, len(LatencyBounds)+1)}
		s.calls[what] = c
	}

	c.Count++
	c.Seconds += took.Seconds()
	class := 0
	for class < len(LatencyBounds) && took.Seconds() > LatencyBounds[class] {
		class++
	}

	c.Latency[class]++
	if !failed(err) {
		s.err, s.since = nil, time.Time{}
		return
	}

	c.Errors++
	if s.err == nil {
		s.since = time.Now()
	}

	s.err = err
}

func failed(err error) bool {
	return err != nil && !errors.Is(err, ErrNotFound) && !errors.Is(err, ErrExists)
}

// Stats returns the current statistics.
func (b *Bucket) Stats() Stats {
	s := &b.stats
	out := Stats{
		Written:    s.written.Load(),
		Read:       s.read.Load(),
		CacheHits:  s.hits.Load(),
		CacheBytes: b.opt.Cache.Bytes(),
		Calls:      map[string]CallStats{},
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	for k, c := range s.calls {
		one := *c
		one.Latency = append([]uint64(nil), c.Latency...)
		out.Calls[k] = one
	}

	out.Err, out.Since = s.err, s.since
	return out
}
