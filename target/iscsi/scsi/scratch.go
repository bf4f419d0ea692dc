package scsi

import "sync"

// step is the chunk size, in bytes, for commands that read or write the device through a scratch
// buffer.
const step = 256 << 10

// scratch pools buffers of step bytes, for commands that process blocks without transferring them
// to or from the initiator.
var scratch = sync.Pool{New: func() any { return new([step]byte) }}

// eachStep calls f for consecutive pieces of op's range, at most size bytes each, until one fails
// or op is aborted.
func (op *Op) eachStep(size int64, f func(off, n int64) bool) {
	for done := int64(0); done < op.n; done += size {
		if op.aborted.Load() || !f(op.off+done, min(size, op.n-done)) {
			return
		}
	}
}
