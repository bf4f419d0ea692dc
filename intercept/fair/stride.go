package fair

import (
	"sync/atomic"
	"time"
)

// A flush waits for the stride that is being synced and for the one that it is in.
const (
	strideTime  = 12 * time.Millisecond
	strideLeast = 2 << 20 // bytes; below, a disk with long round trips would do little else
	strideMost  = 32 << 20
)

// Stride is how many bytes of one kind of writing the disk makes durable in a time that a flush may wait. The zero Stride is the
// shortest. One goroutine at a time syncs with it; anybody reads.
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
