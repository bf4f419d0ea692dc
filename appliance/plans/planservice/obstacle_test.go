package planservice

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestObstacleOfARun(t *testing.T) {
	st := &rpc.StatusReply{Nodes: []*rpc.NodeStatus{{Name: "p1", Reachable: true}, {Name: "p2"}}}
	for _, c := range []struct {
		node         string
		failure      error
		text, advice string
	}{
		{"p1", nil, api.RunRunning, ""},
		{"p2", nil, "held up: node p2, which executes it, is unreachable", "weir failover --plan shop --force"},
		{"p1", api.Advise(fmt.Errorf("%w: libvirt does not answer", api.ErrUnavailable), "start libvirtd"), "held up: libvirt does not answer", "start libvirtd"},
	} {
		r := api.RunSummary{Plan: "shop", Kind: api.RunFailover, Node: c.node, State: api.RunRunning}
		r.Obstacle = obstacleOf(r, c.failure, st)
		if r.StateText() != c.text || !strings.Contains(r.Advice(), c.advice) {
			t.Errorf("%s\n%s\nwant %s", r.StateText(), r.Advice(), c.text)
		}
	}
}
