package nodehealth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestFaults(t *testing.T) {
	// A letter for each node: well, down, full, without its bucket, or a learner that is well.
	for _, tc := range []struct{ nodes, leader, want string }{
		{"www", "p1", ""},
		{"www", "", ""},
		{"wwd", "", "node_down p3"},
		{"wdd", "", "majority p1"},
		{"wd", "", "majority p1"},
		{"wwdddll", "", "majority p1"},
		{"wwddd", "p2", "node_down p3, node_down p4, node_down p5"}, // the leader reaches whom p1 does not
		{"bfw", "p1", "node_full p2, bucket p1"},
	} {
		st := &rpc.StatusReply{Node: "p1", Leader: tc.leader}
		for i, c := range tc.nodes {
			n := &rpc.NodeStatus{Name: fmt.Sprint("p", i+1), Voter: c != 'l', Reachable: c != 'd', Full: c == 'f'}
			if c == 'b' {
				n.BucketError = "refused"
			}
			st.Nodes = append(st.Nodes, n)
		}

		var got []string
		for _, f := range Faults(st) {
			got = append(got, f.Kind+" "+f.Node)
		}

		if strings.Join(got, ", ") != tc.want {
			t.Errorf("%s led by %q: %q, want %s", tc.nodes, tc.leader, got, tc.want)
		}
	}
}

func TestShortfalls(t *testing.T) {
	for want, s := range map[string]*rpc.Shortfall{
		"provider node p1 cannot ingest 3 points of group g: why; provider node p2 cannot ingest 3 points of group g: why": {Behind: 3, Error: "why"},
		"provider node p1 still has to copy 1 point of group g from other nodes; provider node p2 still has to copy 1 point of group g from other nodes": {
			Behind: 1,
			Passed: 2,
		},
		"provider node p1 lacks 2 points of group g, which therefore have one copy fewer; provider node p2 lacks 2 points of group g, which therefore have one copy fewer": {Passed: 2},
		"no provider node stores 2 points of group g; the oldest is monday": {
			Passed:     1,
			Lost:       2,
			OldestLost: "monday",
		},
	} {
		s.GroupName = "g"
		st := &rpc.StatusReply{}
		for _, name := range []string{"p1", "p2"} {
			st.Nodes = append(st.Nodes, &rpc.NodeStatus{Name: name, Reachable: true, Shortfalls: []*rpc.Shortfall{s}})
		}

		var got []string
		for _, f := range Faults(st) {
			got = append(got, f.Reason)
		}

		if strings.Join(got, "; ") != want {
			t.Errorf("%q, want %s", got, want)
		}
	}
}

func TestMajorityWarnsOfANodeThatIsBehind(t *testing.T) {
	for stored, warns := range map[uint64]bool{7: true, 9: false} {
		f, _ := Majority(&rpc.StatusReply{
			Nodes:  []*rpc.NodeStatus{{Voter: true, Reachable: true}, {Voter: true}},
			Groups: []*rpc.GroupStatus{{Head: &rpc.Point{End: 9}, Verified: &rpc.Point{End: stored}}},
		})
		if strings.Contains(f.Reason, "has not stored") != warns {
			t.Errorf("with point %d of 9: %s", stored, f.Reason)
		}
	}
}
