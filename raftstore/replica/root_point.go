package replica

import "github.com/weirstor/weir/intercept/ident"

// Point returns a reader of p, or ErrNotIngested.
func (s *Set) Point(p ident.Point) (*Point, error) { return openPoint(s.store, s.groups, p) }

// NewLender returns a Lender that knows nothing yet.
func (s *Set) NewLender() *Lender { return newLender(s.store, s.groups) }
