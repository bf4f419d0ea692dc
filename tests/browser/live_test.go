package browser

import (
	"context"
	"testing"
)

// Volumes leave their gateway and return. At each step, the pages state the present, and equal
// reloaded ones.
//
//weir:full-only
func TestLivePages(t *testing.T) {
	need(t, "qemu-io")
	ctx, cancel := context.WithTimeout(t.Context(), 2*scenarioTimeout)
	defer cancel()

	s := startTwoSites(t, ctx, "web", "db")
	playWith(t, ctx, "live", s.facts(), s.actions("db"))
}
