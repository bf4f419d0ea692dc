package protect

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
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

func TestPauseIsNotLoggedAsASuccessfulRound(t *testing.T) {
	for pause, want := range map[string]bool{"": true, "1": false} {
		var log strings.Builder
		l := &loop{Options: Options{Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		l.setFailure(errors.New("the disk cannot be read"), "")
		l.orders.Pause = pause
		l.setFailure(nil, "")
		if logged := strings.Contains(log.String(), "rounds succeed again"); logged != want || l.failure != "" {
			t.Errorf("with the pause %q, the failure is %q, and the log is:\n%s", pause, l.failure, &log)
		}
	}
}
