package raftstore

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/tests/testenv"
)

func (g *testGateway) admit(n int64) *rpc.AdmitConversionReply {
	g.t.Helper()
	request := &rpc.AdmitConversionRequest{Group: g.group.UUID[:], Term: g.term, Bytes: n}
	reply, err := rpc.NewProviderClient(g.cl).AdmitConversion(g.ctx(), request)
	if err != nil {
		g.t.Fatal(err)
	}
	return reply
}

// callWithoutGreeting asks a node for its status, and does not name its own release.
func (c *testCluster) callWithoutGreeting(role, name string) error {
	conf := c.ca.Issue(role, name)
	cc, err := grpc.NewClient(c.addrs[c.leader()], grpc.WithTransportCredentials(credentials.NewTLS(conf)))
	if err != nil {
		c.t.Fatal(err)
	}
	defer cc.Close()

	_, err = rpc.NewProviderClient(cc).Status(c.t.Context(), &rpc.StatusRequest{})
	return rpc.FromStatus(err)
}

func TestNewClusterHasItsKeyAtTheFirstSession(t *testing.T) {
	c := startCluster(t, 1)
	g := c.gateway()
	request := &rpc.OpenSessionRequest{Group: g.group.UUID[:], Gateway: g.id[:], GatewayName: "gw"}
	session, err := rpc.NewProviderClient(g.cl).OpenSession(g.ctx(), request)
	if err != nil || len(session.GetLeafKey()) != leaf.KeyBytes {
		t.Fatalf("a key of %d bytes, %v", len(session.GetLeafKey()), err)
	}

	g.term = session.GetTerm()
	if !bytes.Equal(g.admit(0).GetLeafKey(), session.GetLeafKey()) {
		t.Error("the key has changed")
	}

	commit := g.next("")
	commit.Volumes[0].Scheme = leaf.NewKey().Scheme()
	_, err = g.send(commit)
	wantErr(t, err, rpc.ErrBadRequest)

	commit.Volumes[0].Scheme.Key, _ = leaf.KeyOf(session.GetLeafKey())
	_, err = g.send(commit)
	wantErr(t, err, nil)
}

func TestCallerWithoutGreetingIsRefused(t *testing.T) {
	c := startCluster(t, 1)
	wantErr(t, c.callWithoutGreeting(rights.Gateway, "old"), release.ErrIncompatible)
	wantErr(t, c.callWithoutGreeting(rights.Node, "n1"), release.ErrIncompatible)
	wantErr(t, c.callWithoutGreeting(rights.Operator, "admin"), release.ErrIncompatible)
}

func TestStatusNamesAnObstacleUntilTheKeyExists(t *testing.T) {
	c := startCluster(t, 1)
	operator := rpc.NewProviderClient(c.clientAs(c.ca.Issue(rights.Operator, "admin")))
	status, err := operator.Status(t.Context(), &rpc.StatusRequest{})
	wantErr(t, err, nil)

	if got := status.GetLeafKeyObstacle(); got != "the leader has not created the key yet" {
		t.Errorf("the obstacle is %q", got)
	}
}

// A cluster that has a group but no key creates the key without a new session, although a node and
// the group's gateway are unreachable.
//
//weir:extra
func TestLeafKeyWaitsForNoDaemon(t *testing.T) {
	c := startCluster(t, 3)
	c.stop(c.follower())

	g := c.gateway()
	testenv.Eventually(t, "the group exists", func() error {
		_, err := c.nodes[c.leader()].raft.Propose(&meta.OpenSession{Group: g.group, Gateway: g.id, GatewayName: "gw"})
		return err
	})
	testenv.Until(t, "the cluster has a key", func() bool {
		leader := c.nodes[c.leader()]
		leader.members.Membership.Maintain(g.ctx())
		return !consensus.View(leader.raft, (*meta.State).LeafKey).IsZero()
	})

	g.mustOpen()
	testenv.Eventually(t, "pieces wait for the node", func() error {
		if refusal := g.admit(1).GetRefusal(); !strings.HasSuffix(refusal, "is unreachable") {
			return fmt.Errorf("refusal %q", refusal)
		}
		return nil
	})
}

func TestPiecesWait(t *testing.T) {
	g := startCluster(t, 1).gateway()
	g.mustOpen()
	g.commit("")
	calls := rpc.NewProviderClient(g.cl)
	expect := func(refusal string) {
		t.Helper()
		if got := g.admit(1000).GetRefusal(); !strings.Contains(got, refusal) {
			t.Errorf("refusal %q, want %q", got, refusal)
		}
		if got := g.admit(0).GetRefusal(); got != "" {
			t.Errorf("a request for the key is refused: %s", got)
		}
	}

	_, err := rpc.NewPointsClient(g.cl).SetQuota(g.ctx(), &rpc.SetQuotaRequest{Group: g.group.UUID[:], Bytes: 1100})
	wantErr(t, err, nil)
	expect("88 % of its quota")

	policies := []*rpc.GroupPolicy{{Group: g.group.UUID[:], Migrating: true}}
	_, err = calls.Status(g.ctx(), &rpc.StatusRequest{Gateway: &rpc.GatewayReport{Policies: policies}})
	wantErr(t, err, nil)
	expect("migration")

	record := &rpc.MachineRecord{Writer: &rpc.MachineWriter{Gateway: "gw", Operation: "restore"}}
	_, err = calls.ChangeMachine(g.ctx(), &rpc.ChangeMachineRequest{Group: g.group.UUID[:], Record: record})
	wantErr(t, err, nil)
	expect("restore")

	stale := g.term
	g.mustOpen()
	_, err = calls.AdmitConversion(g.ctx(), &rpc.AdmitConversionRequest{Group: g.group.UUID[:], Term: stale})
	wantErr(t, err, rpc.ErrStaleTerm)
}
