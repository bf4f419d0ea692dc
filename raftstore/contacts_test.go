package raftstore

import (
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/internal/status"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// A gateway's report to one node reaches all nodes, and survives a restart of all of them.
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
		testenv.Until(t, name+" knows of it unasked", func() bool { return len(n.contacts.Calls()) == 1 })
	}

	for _, name := range names {
		c.stop(name)
	}

	n := c.open(names[0])
	calls := n.contacts.Calls()
	if len(calls) != 1 {
		t.Fatalf("after a restart: %+v", calls)
	}
	if got := n.Contact(g.ctx(), calls[0].Gateway); got.State != contact.Stopped || !got.IsDown() || got.Report.Lag != 42*time.Second {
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
		silent := contact.Contact{State: contact.Unreachable, Call: contact.Call{Report: told}}
		got := consensus.View(n.raft, func(s *meta.State) *rpc.Contact { return status.GroupContact(s, s.Groups()[0], silent) })
		if got.GetState() != string(state) {
			t.Errorf("%s: %s, want %s", what, got.GetState(), state)
		}
	}

	want("at first", nil, contact.Unreachable)
	g.id = ident.NewUUID()
	wantErr(t, g.open(true), nil)
	want("cut over without a word", nil, contact.Moved)
	want("it said that it holds the group", &contact.Report{Group: g.group.UUID}, contact.Unreachable)
	g.commit("")
	gw := meta.Subject{Role: rights.Gateway, Name: "gw"}
	wantErr(t, n.members.Registrar.LowerKeyStatus(g.ctx(), gw, meta.Revoked), nil)
	want("revoked", nil, contact.Revoked)
	wantErr(t, n.members.Registrar.Enrolled(g.ctx(), meta.Key{Hash: meta.KeyHash{1}, Subject: gw}), nil)
	want("with a new key", nil, contact.Unreachable)
}

// A gateway that takes a group back after a cutover may be lost before its next report. The cluster
// must not take the group for moved, because a failover of the gateway would leave it out.
func TestUndoneCutoverNeedsNoReport(t *testing.T) {
	reports := map[string]func(group []byte) *rpc.GatewayReport{
		"first group": func(group []byte) *rpc.GatewayReport {
			return &rpc.GatewayReport{Group: group, Moved: true}
		},
		"further group": func(group []byte) *rpc.GatewayReport {
			return &rpc.GatewayReport{Complete: true, More: []*rpc.GroupLag{{Group: group, Moved: true}}}
		},
	}

	for name, report := range reports {
		t.Run(name, func(t *testing.T) {
			g := startCluster(t, 1).gateway()
			g.mustOpen()
			g.commit("")

			want := func(when string, request *rpc.StatusRequest, state contact.State) {
				t.Helper()
				reply, err := rpc.NewProviderClient(g.cl).Status(g.ctx(), request)
				wantErr(t, err, nil)
				if got := reply.GetGroups()[0].GetContact().GetState(); got != string(state) {
					t.Errorf("%s: %s, want %s", when, got, state)
				}
			}

			own := g.id
			g.id = ident.NewUUID()
			wantErr(t, g.open(true), nil)
			want("after the cutover", &rpc.StatusRequest{Gateway: report(g.group.UUID[:])}, contact.Moved)

			g.id = own
			wantErr(t, g.open(true), nil)
			want("after the takeover", &rpc.StatusRequest{}, contact.Online)
		})
	}
}
