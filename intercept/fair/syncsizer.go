package fair

import (
	"sync/atomic"
	"time"
)

// Bounds of a stride. A flush may wait for two strides: the one being synced and the one that holds
// its own data.
const (
	syncTimeTarget = 12 * time.Millisecond
	syncBytesMin   = 2 << 20 // bytes; with less, a high-latency disk would spend most of its time on round trips
	syncBytesMax   = 32 << 20
)

// SyncSizer estimates how many bytes of one kind of write the disk can sync within the time that a
// flush may be delayed. The zero value is the shortest stride. Only one goroutine at a time may
// sync with a SyncSizer, but any goroutine may read it.
type SyncSizer struct{ bytes atomic.Int64 }

// Bytes is the length of the stride.
func (s *SyncSizer) Bytes() int64 { return max(s.bytes.Load(), syncBytesMin) }

func (s *SyncSizer) learn(n int64, took time.Duration) {
	if n < syncBytesMin/2 {
		return
	}
	fits := min(float64(n)*float64(syncTimeTarget)/float64(max(took, 1)), syncBytesMax)
	s.bytes.Store((3*s.Bytes() + int64(fits)) / 4)
}
