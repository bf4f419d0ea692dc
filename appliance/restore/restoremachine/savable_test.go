package restoremachine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestUndoRefusal(t *testing.T) {
	for name, c := range map[string]struct {
		nodes   string // a letter for each: o is healthy, f full, d down, and x full but not a replica
		stalled *rpc.Stuck
		quota   uint64
		stopped bool
		want    string
	}{
		"healthy":                {nodes: "o", want: "<nil>"},
		"the only node is full":  {nodes: "f", want: "disk is full"},
		"one of three is full":   {nodes: "foo", want: "<nil>"},
		"one full and one down":  {nodes: "fdo", want: "disk is full"},
		"other nodes are full":   {nodes: "oxx", want: "<nil>"},
		"a point does not fit":   {nodes: "o", stalled: &rpc.Stuck{Full: true}, want: "disk is full"},
		"ingestion fails":        {nodes: "o", stalled: &rpc.Stuck{Reason: "no key"}, want: "no key"},
		"at the quota":           {nodes: "o", quota: 10, want: "quota"},
		"protection was stopped": {nodes: "f", stopped: true, want: "no longer protected"},
	} {
		st := &rpc.StatusReply{}
		g := &rpc.GroupStatus{Stalled: c.stalled, QuotaBytes: c.quota, HeldBytes: 10}
		for i, state := range c.nodes {
			st.Nodes = append(st.Nodes, &rpc.NodeStatus{
				Name:      fmt.Sprint(i),
				Full:      state == 'f' || state == 'x',
				Reachable: state != 'd',
			})
			if state != 'x' {
				g.Replicas = append(g.Replicas, fmt.Sprint(i))
			}
		}

		if got := fmt.Sprint(undoRefusal("web", !c.stopped, st, g)); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %q", name, got, c.want)
		}
	}
}
