package lag

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/stages"
)

// A first copy has no lag, but is not committed either.
func TestFirstCopyHasABottleneck(t *testing.T) {
	for name, c := range map[string]struct {
		seconds          map[stages.Stage]float64
		awaitsTurn       bool
		bottleneck, text string
	}{
		"sending":      {map[stages.Stage]float64{stages.Link: 9, stages.Idle: 1}, false, api.LagLink, "the link"},
		"slow to read": {map[stages.Stage]float64{stages.Link: 1, stages.Idle: 9}, false, api.LagSource, "not complete"},
		"waiting":      {map[stages.Stage]float64{stages.Idle: 10}, true, api.LagLink, "waiting for its turn"},
	} {
		f := behind(c.seconds)
		f.Lag, f.FirstCopy, f.AwaitsTurn = 0, true, c.awaitsTurn
		if got := Explain(f); got.Bottleneck != c.bottleneck || !strings.Contains(got.Reason, c.text) || got.Behind {
			t.Errorf("%s: bottleneck %s, behind %t: %s", name, got.Bottleneck, got.Behind, got.Reason)
		}
	}
}
