package nodequery

import (
	"context"
	"fmt"
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
)

// memoryPoll is the interval between two checks of the memory.
const memoryPoll = 50 * time.Millisecond

// errMemory is the cause with which a query is stopped to free memory.
var errMemory = api.Advise(fmt.Errorf("%w: the node has too little memory to read these files", api.ErrConflict),
	"try again, raise the node's setting memory, or mount a clone of the point")

// liveBytes returns the size of the objects that the latest garbage collection has kept.
func liveBytes() int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// guardMemory stops queries while they keep the process above its memory, and returns when none is
// computing. The parsers limit each structure of a file system, but a guest chooses how many of them
// there are.
//
// The memory of a single query cannot be measured, so the newest ones are stopped first. Queries may
// always add half of the memory, so that files can be recovered from a node that is already short of it.
func (s *Server) guardMemory() {
	baseline := liveBytes()
	for {
		_ = backoff.Sleep(context.Background(), memoryPoll) // the context never ends

		newest := s.newestComputing()
		if newest == nil {
			return
		}

		live := liveBytes()
		baseline = min(baseline, live)
		if live > max(s.memoryBytes, baseline+s.memoryBytes/2) {
			s.log.Warn("a query of a gateway was stopped, because the node is short of memory", "live_bytes", live)
			newest.stop(errMemory)
			<-newest.computed
			runtime.GC()
		}
	}
}

// newestComputing returns nil if no query is computing. guardMemory must then return.
func (s *Server) newestComputing() *answer {
	s.mu.Lock()
	defer s.mu.Unlock()

	if len(s.mu.computing) == 0 {
		s.mu.isGuarded = false
		return nil
	}
	return s.mu.computing[len(s.mu.computing)-1]
}
