package raftstore

import (
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/protobuf/proto"
)

// What a gateway told one node is known to all, also after all have been restarted.
func TestEveryNodeKnowsThatAGatewayLeft(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	last := &rpc.GatewayReport{Group: g.group.UUID[:], LagMs: 42_000, Leaving: true}
	if _, err := rpc.NewProviderClient(g.cl).Status(g.ctx(), &rpc.StatusRequest{Gateway: last}); err != nil {
		t.Fatal(err)
	}
	var names []string
	for name, n := range c.nodes {
		names = append(names, name)
		eventually(t, name+" knows of it unasked", func() bool { return len(n.contacts.Calls()) == 1 })
	}
	for _, name := range names {
		c.stop(name)
	}
	n := c.open(names[0])
	calls := n.contacts.Calls()
	if len(calls) != 1 {
		t.Fatalf("after a restart: %+v", calls)
	}
	if got := n.Contact(g.ctx(), calls[0].Gateway); got.State != contact.Stopped || !got.Gone() || got.Report.Lag != 42*time.Second {
		t.Errorf("after a restart: %+v", got)
	}
}

func TestListened(t *testing.T) {
	up := func(ms int64) *peer.ReportReply { return &peer.ReportReply{ListenedMs: proto.Int64(ms)} }
	for name, tc := range map[string]struct {
		reports []*peer.ReportReply
		want    time.Duration
	}{
		"one just started, one away": {[]*peer.ReportReply{up(0), up(60_000), nil}, time.Minute},
		"the majority away":          {[]*peer.ReportReply{up(60_000), nil, nil}, 0},
		"one of an older version":    {[]*peer.ReportReply{up(60_000), up(60_000), {}}, 0},
	} {
		if got := listened(tc.reports); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}
