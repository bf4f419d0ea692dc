package workflow

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Each request takes one second of simulated time, so the seconds count the round trips.
func TestEachGroupSharesRoundTrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups := make([]int, 2*parallelRequests)
		for i := range groups {
			groups[i] = i
		}

		began := time.Now()
		results, err := EachGroup(t.Context(), groups, func(_ context.Context, g int) (int, error) {
			time.Sleep(time.Second)
			return g, nil
		})
		if roundTrips := time.Since(began).Seconds(); err != nil || !slices.Equal(results, groups) || roundTrips != 2 {
			t.Errorf("%v, %v after %v round trips", results, err, roundTrips)
		}
	})
}
