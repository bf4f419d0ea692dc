package group

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept"
)

// budgetPatience is how long a start keeps hosts waiting for a write log that is beyond its budget.
const budgetPatience = 15 * time.Second

// awaitLogBudget lets a write log that is beyond its budget shrink before hosts write. Each start goes on in a new segment, budget or
// not, and destaging yields to hosts: a machine that goes down again and again would fill its disk with segments.
func awaitLogBudget(ctx context.Context, g *intercept.Group) {
	ctx, cancel := context.WithTimeout(ctx, budgetPatience)
	defer cancel()
	for tick := time.Tick(20 * time.Millisecond); ; <-tick {
		if p := g.Pending(); p.LogUsed <= p.LogBudget || p.NoSpace != "" { // on a full disk only hosts can make room
			return
		}
		if _, err := g.Seal(ctx, ""); err != nil { // the time is up, or the group has failed and says so
			return
		}
	}
}
