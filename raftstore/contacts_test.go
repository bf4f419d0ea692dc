package raftstore

import (
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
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

func TestGatewaysThatAreNotAwaited(t *testing.T) {
	c := startCluster(t, 1)
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	var n *Node
	for _, only := range c.nodes {
		n = only
	}
	want := func(what string, told *contact.Report, state contact.State) {
		t.Helper()
		silent := contact.Contact{State: contact.Silent, Call: contact.Call{Report: told}}
		got := view(n.fsm, func(s *meta.State) *rpc.Contact { return groupContact(s, s.Groups()[0], silent) })
		if got.GetState() != string(state) {
			t.Errorf("%s: %s, want %s", what, got.GetState(), state)
		}
	}
	want("at first", nil, contact.Silent)
	g.id = ident.NewUUID()
	wantErr(t, g.open(true), nil)
	want("cut over without a word", nil, contact.Moved)
	want("it said that it holds the group", &contact.Report{Group: g.group.UUID}, contact.Silent)
	g.commit("")
	gw := meta.Bearer{Role: string(roleGateway), Name: "gw"}
	wantErr(t, n.registrar.end(g.ctx(), gw, meta.Revoked), nil)
	want("revoked", nil, contact.Revoked)
	wantErr(t, n.registrar.enrolled(g.ctx(), meta.Key{Hash: meta.KeyHash{1}, Bearer: gw}), nil)
	want("with a new key", nil, contact.Silent)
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
