package lag

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestFullNodesAreNoFaultOfTheLink(t *testing.T) {
	l := Explain(Facts{
		Shipping:  true,
		State:     replicate.Connecting,
		Lag:       time.Minute,
		Nodes:     3,
		Reachable: 3,
		Refused:   rpc.ErrFull,
		Faults:    []api.ClusterFault{{Kind: api.FaultNodeFull, Reason: "p2 is full"}, {Kind: api.FaultNodeFull, Reason: "p3 is full"}},
	})
	if l.Bottleneck != api.LagProviderDisk || l.Reason != "p2 is full; p3 is full" || !strings.Contains(l.Action, "free space") {
		t.Errorf("%s: %s: %s", l.Bottleneck, l.Reason, l.Action)
	}
}
