package codec

import "context"

// PieceMemory is the approximate peak memory of a piece in bytes, from its start until its packs
// are passed to put.
const PieceMemory = 48 << 20

// WorkerPool is the worker pool that provides an Encoder with CPU time and memory. In its methods,
// bytes is the amount of content in the piece, and the only errors are those of ctx. It is safe for
// concurrent use.
type WorkerPool interface {
	// Parallelism returns the number of pieces of an epoch that may be in progress at once, at
	// least one.
	Parallelism() int

	// Start waits until memory for a piece is available and then runs work in the background. free
	// releases the memory.
	Start(ctx context.Context, bytes int64, work func()) (free func(), err error)

	// AcquireCPU waits for a CPU. end releases the CPU, and must be called on the same goroutine.
	AcquireCPU(ctx context.Context, bytes int64) (end func(), err error)
}

// Goroutines is a WorkerPool of the given width that runs plain goroutines and shares no resources.
type Goroutines int

// Parallelism implements WorkerPool.
func (n Goroutines) Parallelism() int { return int(n) }

// Start implements WorkerPool.
func (Goroutines) Start(_ context.Context, _ int64, work func()) (func(), error) {
	go work()
	return func() {}, nil
}

// AcquireCPU implements WorkerPool.
func (Goroutines) AcquireCPU(context.Context, int64) (func(), error) { return func() {}, nil }
