package codec

import "context"

// PieceMemory is the approximate peak memory of a piece in bytes, from its start until its packs are passed to put.
const PieceMemory = 48 << 20

// Crew is the worker pool that provides an Encoder with CPU time and memory. In its methods, bytes is the amount of
// content in the piece, and the only errors are those of ctx. It is safe for concurrent use.
type Crew interface {
	// Width returns the number of pieces of an epoch that may be in progress at once, at least one.
	Width() int

	// Start waits until memory for a piece is available and then runs work in the background. free releases the memory.
	Start(ctx context.Context, bytes int64, work func()) (free func(), err error)

	// Turn is called from work and waits for a CPU. end releases the CPU.
	Turn(ctx context.Context, bytes int64) (end func(), err error)
}

// Goroutines is a Crew of the given width that runs plain goroutines and shares no resources.
type Goroutines int

// Width implements Crew.
func (n Goroutines) Width() int { return int(n) }

// Start implements Crew.
func (Goroutines) Start(_ context.Context, _ int64, work func()) (func(), error) {
	go work()
	return func() {}, nil
}

// Turn implements Crew.
func (Goroutines) Turn(context.Context, int64) (func(), error) { return func() {}, nil }
