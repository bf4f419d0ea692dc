package storepack

import (
	"slices"
	"sync"
)

// queuedPerWorker is the number of frames by which a Builder may be ahead of each of its
// Compressors.
const queuedPerWorker = 3

// Compressors is a pool of goroutines that compress cold frames.
type Compressors struct {
	queue   chan *queuedFrame
	workers sync.WaitGroup
}

// queuedFrame belongs to the Compressors until they signal done.
type queuedFrame struct {
	data    []byte
	payload []byte // the head, to which the body is appended
	typ     uint8
	done    chan struct{}
}

// StartCompressors starts n goroutines. Each calls run, which must call work.
func StartCompressors(n int, run func(work func())) *Compressors {
	c := &Compressors{queue: make(chan *queuedFrame, n*queuedPerWorker)}
	for range n {
		c.workers.Go(func() { run(c.work) })
	}
	return c
}

func (c *Compressors) work() {
	for f := range c.queue {
		if b, packed := compressCold(f.payload, f.data); packed {
			f.typ, f.payload = TypeZstd, b
		} else {
			f.typ, f.payload = TypeRaw, append(b[:len(f.payload)], f.data...)
		}
		f.done <- struct{}{}
	}
}

// Close waits for the goroutines to end. No Builder may use them afterwards.
func (c *Compressors) Close() {
	close(c.queue)
	c.workers.Wait()
}

var queuedFrames = sync.Pool{New: func() any { return &queuedFrame{done: make(chan struct{}, 1)} }}

// cutInBackground is like cut, but leaves the compression to b.Compressors if it can.
func (b *Builder) cutInBackground() {
	if b.Compressors == nil || !b.Cold || !b.Bulk || len(b.data) == 0 {
		b.cut()
		return
	}

	b.collect(cap(b.Compressors.queue) - 1)
	f := queuedFrames.Get().(*queuedFrame)
	f.payload = b.head.append(f.payload[:0])
	f.data, b.data = b.data, f.data[:0]
	b.heads, b.frames = append(b.heads, slices.Clone(f.payload)), append(b.frames, nil)
	b.head.Slots, b.head.Blocks = b.head.Slots[:0], b.head.Blocks[:0]
	b.queued = append(b.queued, f)
	b.Compressors.queue <- f
}

// collect completes the oldest queued frames, until at most keep are left.
func (b *Builder) collect(keep int) {
	for ; len(b.queued) > keep; b.queued = b.queued[1:] {
		f := b.queued[0]
		<-f.done
		b.append(f.typ, f.payload)
		queuedFrames.Put(f)
	}
}
