package commit

import (
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

func TestClustersTimeContinuesOnlyIfTheGatewayConfirmsIt(t *testing.T) {
	const start, second = int64(1e18), int64(time.Second)
	for name, c := range map[string]struct{ sent, leader, want int64 }{ // seconds, ten seconds after a commit
		"both right":             {10, 10, 10},
		"leader set back":        {10, -50, 10},
		"both set back":          {-50, -50, -50},
		"gateway ahead":          {500, 10, 10},
		"gateway ahead of a dip": {500, -50, 10},
		"leader ahead":           {10, 500, 500},
	} {
		var all clocks
		at := time.Now()
		all.compare(ident.GroupID{}, start, arrival{start, at})
		got := all.compare(ident.GroupID{}, start+c.sent*second, arrival{start + c.leader*second, at.Add(10 * time.Second)})
		if got.now != start+c.want*second {
			t.Errorf("%s: the time is %v after the commit, want %d s", name, time.Duration(got.now-start), c.want)
		}
	}
}
