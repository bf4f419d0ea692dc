package leaf

import (
	"fmt"
	"log/slog"
	"math"
	"slices"
)

// AllBlocks is the boundary of a volume whose blocks all have keyed leaves, however it grows.
const AllBlocks = math.MaxInt64 / BlockSize

// Scheme says which function gives the leaf of each block of a volume: the blocks below Boundary
// use Key, and the others XXH3. The zero Scheme is XXH3 throughout. Leaves and state hashes of
// different schemes say nothing about each other. Schemes can be compared with ==, because Key is
// zero exactly if Boundary is.
type Scheme struct {
	Key      Key   `json:"key"`
	Boundary int64 `json:"boundary"` // a block number, at most AllBlocks
}

// Scheme returns the scheme that uses k for all blocks.
func (k Key) Scheme() Scheme { return k.Below(AllBlocks) }

// Below returns the scheme that uses k for the blocks below boundary.
func (k Key) Below(boundary int64) Scheme {
	if k.IsZero() || boundary <= 0 {
		return Scheme{}
	}
	return Scheme{Key: k, Boundary: min(boundary, AllBlocks)}
}

// Keyed reports whether all blocks have keyed leaves.
func (s Scheme) Keyed() bool { return s.Boundary == AllBlocks }

// KeyAt returns the key of a block.
func (s Scheme) KeyAt(block int64) Key {
	if block < s.Boundary {
		return s.Key
	}
	return Key{}
}

// Of returns the leaf of b, which is the content of the given block. See Key.Of.
func (s Scheme) Of(block int64, b []byte) Leaf { return s.KeyAt(block).Of(b) }

// Append appends the leaves of the blocks in p, which begins with block first. The last block may
// be short.
func (s Scheme) Append(leaves []Leaf, first int64, p []byte) []Leaf {
	leaves = slices.Grow(leaves, (len(p)+BlockSize-1)/BlockSize)
	for b := range slices.Chunk(p, BlockSize) {
		leaves = append(leaves, s.Of(first, b))
		first++
	}
	return leaves
}

// Differs returns the blocks for which s and o use different functions.
func (s Scheme) Differs(o Scheme) Span {
	switch {
	case s == o:
		return Span{}
	case s.Key != o.Key:
		return Span{To: max(s.Boundary, o.Boundary)}
	}
	return Span{From: min(s.Boundary, o.Boundary), To: max(s.Boundary, o.Boundary)}
}

// Follows reports whether a volume can have s at the point after one at which it had before.
func (s Scheme) Follows(before Scheme) bool {
	return before == Scheme{} || (s.Key == before.Key && s.Boundary >= before.Boundary)
}

func (s Scheme) String() string {
	if s.Key.IsZero() || s.Keyed() {
		return s.Key.String()
	}
	return fmt.Sprintf("%s below block %d", s.Key, s.Boundary)
}

// LogValue implements slog.LogValuer.
func (s Scheme) LogValue() slog.Value { return slog.StringValue(s.String()) }

// Span is the blocks from From up to, but not including, To.
type Span struct{ From, To int64 }

// Empty reports whether s has no block.
func (s Span) Empty() bool { return s.From >= s.To }

// Contains reports whether s has the block.
func (s Span) Contains(block int64) bool { return s.From <= block && block < s.To }

// Hull returns the smallest span that has the blocks of s and o.
func (s Span) Hull(o Span) Span {
	switch {
	case s.Empty():
		return o
	case o.Empty():
		return s
	}
	return Span{From: min(s.From, o.From), To: max(s.To, o.To)}
}
