package cluster

import (
	"bytes"
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// statusSource answers calls for the status, and counts those for all groups.
type statusSource struct {
	rpc.ProviderClient
	status *rpc.StatusReply
	whole  int
}

func (s *statusSource) Status(_ context.Context, in *rpc.StatusRequest, _ ...grpc.CallOption) (*rpc.StatusReply, error) {
	time.Sleep(time.Millisecond)
	st := proto.CloneOf(s.status)
	if in.GetOnly() == nil {
		s.whole++
		return st, nil
	}
	st.Groups = slices.DeleteFunc(st.Groups, func(g *rpc.GroupStatus) bool { return !bytes.Equal(g.Group, in.Only) })
	return st, nil
}

func TestRefreshGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := ident.GroupID{UUID: ident.UUID{1}}, ident.GroupID{UUID: ident.UUID{2}}
		source := &statusSource{status: &rpc.StatusReply{
			Leader: "p1",
			Nodes:  []*rpc.NodeStatus{{Id: "p1", Reachable: true}},
			Groups: []*rpc.GroupStatus{{Group: a.UUID[:], Term: 1}, {Group: b.UUID[:], Term: 1}},
		}}

		c := New(&daemon.Process{EventLog: admin.NewEventLog()})
		c.Calls = source
		refresh := func() {
			t.Helper()
			if _, err := c.RefreshGroup(t.Context(), a); err != nil {
				t.Fatal(err)
			}
		}

		expect := func(when string, termA, termB uint64, whole int) {
			t.Helper()
			st, _, _ := c.Latest()
			indexed, _, _ := c.LatestOf(a)
			groups := st.GetGroups()
			current := len(groups) == 2 && groups[0].Term == termA && groups[1].Term == termB && indexed == groups[0]
			if !current || st.GetLeader() != "p1" || source.whole != whole {
				t.Fatalf("%s: the cache has %v after %d calls for all groups", when, st, source.whole)
			}
		}

		refresh()
		expect("without a cached status", 1, 1, 1)

		// A poll begins, and its reply is overtaken by that for one group.
		source.status.Groups[1].Term = 2
		polled, began := proto.CloneOf(source.status), time.Now()
		time.Sleep(time.Millisecond)

		shared, _, _ := c.Latest()
		source.status.Groups[0].Term = 2
		refresh()
		expect("after a change", 2, 1, 1)
		if shared.Groups[0].Term != 1 {
			t.Error("a status that a reader holds was changed")
		}

		c.storeStatusLocked(polled, began)
		expect("after the earlier poll", 2, 2, 1)

		source.status.Groups[0].Term = 3
		c.storeStatusLocked(proto.CloneOf(source.status), time.Now())
		expect("after a later poll", 3, 2, 1)

		source.status.Nodes[0].Reachable = false
		refresh()
		expect("after the loss of a node", 3, 2, 2)
	})
}
