package pack

import "sync"

// PooledMin is the size from which a pack is worth a buffer of Buffers.
const PooledMin = MaxBytes / 2

// BufferPool reuses the memory of large packs. Fresh memory would have to be cleared and faulted in
// for each pack.
type BufferPool struct{ pool sync.Pool }

// Buffers is the BufferPool of the process.
var Buffers = &BufferPool{sync.Pool{New: func() any { return new([MaxBytes]byte) }}}

// Get returns n bytes of unspecified content, with a capacity of MaxBytes.
func (p *BufferPool) Get(n int) *[]byte { return new(p.pool.Get().(*[MaxBytes]byte)[:n]) }

// Put takes back a buffer from Get.
func (p *BufferPool) Put(b *[]byte) { p.pool.Put((*[MaxBytes]byte)((*b)[:MaxBytes])) }
