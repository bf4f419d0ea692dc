package rpc

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
)

// MaxGeneration bounds the generation of a ballot, so that a pair can always count on from the
// latest one.
const MaxGeneration = 1 << 52

// FromBallot returns the wire form of a ballot, which is nil for generation 0.
func FromBallot(generation uint64, copyID ident.UUID) *Ballot {
	if generation == 0 {
		return nil
	}
	return &Ballot{Generation: generation, Copy: copyID[:]}
}

// ToBallot is the inverse of FromBallot. It returns ErrBadRequest for a malformed ballot.
func ToBallot(b *Ballot) (generation uint64, copyID ident.UUID, err error) {
	if b == nil {
		return 0, ident.UUID{}, nil
	}
	if copyID, err = ToUUID(b.GetCopy()); err != nil {
		return 0, ident.UUID{}, fmt.Errorf("copy in a ballot: %w", err)
	}
	if copyID.IsZero() || b.GetGeneration() == 0 || b.GetGeneration() > MaxGeneration {
		return 0, ident.UUID{}, fmt.Errorf("%w: ballot of copy %s for generation %d", ErrBadRequest, copyID, b.GetGeneration())
	}
	return b.GetGeneration(), copyID, nil
}
