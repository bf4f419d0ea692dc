package api

import (
	"fmt"
	"strings"
	"testing"
)

func TestAdviceIsAddedToADaemonsProblem(t *testing.T) {
	for _, own := range []string{"", "wait", Step("run", "weir status")} {
		received := ProblemOf(Advise(ErrConflict, "%s", own))
		for _, added := range []string{"give a time", Steps(own, "give a time")} {
			err := fmt.Errorf("group a: %w", Advise(received, "%s", added))
			for _, text := range []string{ProblemOf(err).Action, TextWithAdvice(err)} {
				if strings.Count(text, "give a time") != 1 || (own != "" && strings.Count(text, own) != 1) {
					t.Errorf("%q added to %q gives %q", added, own, text)
				}
			}
		}

		if received.Action != own {
			t.Errorf("the daemon's problem was changed: %q", received.Action)
		}
	}
}
