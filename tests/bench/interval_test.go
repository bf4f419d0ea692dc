package main

import (
	"math/rand/v2"
	"testing"
)

// TestMedianInterval checks the ranks against the tables of the sign test.
func TestMedianInterval(t *testing.T) {
	for _, c := range []struct{ n, low, high int }{{1, 1, 1}, {5, 1, 5}, {6, 1, 6}, {9, 2, 8}, {12, 3, 10}, {20, 6, 15}, {30, 10, 21}} {
		var v []float64
		for _, i := range rand.Perm(c.n) {
			v = append(v, float64(i+1))
		}
		if low, high := medianInterval(v); int(low) != c.low || int(high) != c.high {
			t.Errorf("%d values: from the %vth to the %vth, want %d and %d", c.n, low, high, c.low, c.high)
		}
	}
}
