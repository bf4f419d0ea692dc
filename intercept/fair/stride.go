package fair

import (
	"sync/atomic"
	"time"
)

// Bounds of a stride. A flush may wait for two strides: the one being synced and the one that holds its own data.
const (
	strideTime  = 12 * time.Millisecond
	strideLeast = 2 << 20 // bytes; with less, a high-latency disk would spend most of its time on round trips
	strideMost  = 32 << 20
)

// Stride estimates how many bytes of one kind of write the disk can sync within the time that a flush may be delayed.
// The zero value is the shortest stride. Only one goroutine at a time may sync with a Stride, but any goroutine may
// read it.
type Stride struct{ bytes atomic.Int64 }

// Bytes is the length of the stride.
func (s *Stride) Bytes() int64 { return max(s.bytes.Load(), strideLeast) }

func (s *Stride) learn(n int64, took time.Duration) {
	if n < strideLeast/2 {
		return
	}
	fits := min(float64(n)*float64(strideTime)/float64(max(took, 1)), strideMost)
	s.bytes.Store((3*s.Bytes() + int64(fits)) / 4)
}
