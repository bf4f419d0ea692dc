package replicate

import (
	"math"

	"github.com/weirstor/weir/intercept/ident"
)

// ExpectPoint says that the next epochs return the volumes to the group's point with a number.
// Blocks that this point has at the same place are then referenced instead of sent. It is only a
// hint, and 0 ends it. It is safe for concurrent use.
func (s *Shipper) ExpectPoint(number uint64) { s.ExpectPointUntil(number, math.MaxUint64) }

// ExpectPointUntil is like ExpectPoint, but the hint ends by itself when the writes up to end are
// committed.
func (s *Shipper) ExpectPointUntil(number uint64, end ident.Seq) {
	s.dedup.expected.Store(&expectedPoint{number, end})
}

type expectedPoint struct {
	number uint64
	until  ident.Seq
}
