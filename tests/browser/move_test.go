package browser

import (
	"context"
	"testing"
)

// The console of the destination moves the volumes of a gateway, finishes the move, and shows how to
// protect them again.
//
//weir:extra
func TestSiteMoves(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()

	s := startTwoSites(t, ctx, "web", "mail", "db")
	s.weir("cluster", "site", "standby", "gw2", "--node", "p1", "--data", s.p1.Data)
	for _, volume := range []string{"web", "mail", "db"} {
		s.weir("wait", volume, "--data", s.gw1.Data)
	}

	play(t, ctx, "move", s.facts())
}
