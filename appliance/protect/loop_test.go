package protect

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestRoundsDriftApart(t *testing.T) {
	const every = 30 * time.Second
	var perSecond [30]int
	for i := range 120 {
		at := time.Unix(1e9, 0)
		for round := range 8 {
			next := nextRound(fmt.Sprint("vm", i), at, every)
			if gap := next.Sub(at); gap > every || gap < every*3/4 || round > 4 && gap != every {
				t.Fatalf("round %d of machine %d follows after %v", round, i, gap)
			}
			at = next
		}
		perSecond[at.Unix()%30]++
	}
	if slices.Max(perSecond[:]) > 12 {
		t.Errorf("rounds in each second of the interval: %v", perSecond)
	}
}
