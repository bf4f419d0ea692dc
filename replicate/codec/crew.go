package codec

import "context"

// PieceMemory is about what a piece takes at most, from its beginning until put has its packs, bytes.
const PieceMemory = 48 << 20

// Crew gives an Encoder processors and memory. bytes is how much content a piece has; errors are those of ctx. Safe for concurrent use.
type Crew interface {
	// Width is how many pieces of an epoch may be on their way at a time, at least one.
	Width() int

	// Start waits for the memory of a piece and runs work beside the caller. free gives the memory back.
	Start(ctx context.Context, bytes int64, work func()) (free func(), err error)

	// Turn waits, within work, for a processor. end gives that back.
	Turn(ctx context.Context, bytes int64) (end func(), err error)
}

// Goroutines is a Crew of that width which shares with nobody.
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
