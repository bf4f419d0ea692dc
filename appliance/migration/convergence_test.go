package migration

import (
	"testing"
	"time"
)

// Draining continues while it reduces the backlog, and ends when it cannot.
func TestConvergence(t *testing.T) {
	type round struct {
		seconds float64
		mib     uint64 // written by hosts during the round
	}

	for name, rounds := range map[string][]round{ // draining must end with the last round
		"no backlog":                          {{0.2, 1}},
		"hosts are throttled from the start":  {{4.8, 22}, {1.2, 4}, {0.2, 1}},
		"the first round is not throttled":    {{2, 800}, {50, 200}, {12, 50}, {3, 12}, {0.8, 3}},
		"the link stalls once":                {{8, 32}, {9, 36}, {2.2, 9}, {0.6, 2}},
		"the backlog shrinks slowly":          {{10, 100}, {8, 80}, {6.4, 64}, {5.1, 51}, {4.1, 41}, {4, 40}, {4, 40}},
		"every round has a fixed cost":        {{30, 30}, {2, 2}, {2, 2}, {2, 2}},
		"hosts are idle and the link is slow": {{2, 0}, {2, 0}, {2, 0}},
		"hosts outrun the link at any limit":  {{10, 10}, {20, 20}, {40, 40}},
	} {
		var c convergence
		for i, r := range rounds {
			last := i == len(rounds)-1
			if got := c.done(time.Duration(r.seconds*float64(time.Second)), r.mib<<20); got != last {
				t.Errorf("%s: done after round %d of %d is %v", name, i+1, len(rounds), got)
			}
		}
	}
}
