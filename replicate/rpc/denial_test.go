package rpc

import (
	"errors"
	"fmt"
	"testing"
)

func TestDenialsCrossTheWire(t *testing.T) {
	kinds := []error{ErrBadRequest, ErrDenied, ErrRevoked} // each also matches those before it
	for i, kind := range kinds {
		got := FromStatus(ToStatus(FromStatus(ToStatus(fmt.Errorf("%w: why", kind))))) // passed on by a node
		for j, other := range kinds {
			if errors.Is(got, other) != (j <= i) {
				t.Errorf("%q is taken for %q: %v", got, other, j > i)
			}
		}
	}
}
