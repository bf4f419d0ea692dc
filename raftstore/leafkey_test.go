package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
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

// callWithoutGreeting asks a node for its status, as a program of release 0.8.0 does.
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
	wantErr(t, c.callWithoutGreeting(rights.Gateway, "old"), nil)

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

	wantErr(t, c.callWithoutGreeting(rights.Gateway, "old"), release.ErrIncompatible)
	wantErr(t, c.callWithoutGreeting(rights.Node, "n1"), release.ErrIncompatible)
	wantErr(t, c.callWithoutGreeting(rights.Operator, "admin"), nil)

	commit := g.next("")
	commit.Volumes[0].Scheme = leaf.NewKey().Scheme()
	_, err = g.send(commit)
	wantErr(t, err, rpc.ErrBadRequest)

	commit.Volumes[0].Scheme.Key, _ = leaf.KeyOf(session.GetLeafKey())
	_, err = g.send(commit)
	wantErr(t, err, nil)
}

func TestLeafKeyWaitsForEveryDaemon(t *testing.T) {
	c := newTestCluster(t)
	var onTrial atomic.Bool
	onTrial.Store(true)
	opt := c.options("n1")
	opt.MayGoBack = onTrial.Load
	n := c.openWith("n1", opt)
	wantErr(t, n.WaitReady(t.Context()), nil)

	g := c.gateway()
	g.mustOpen()
	lost := meta.Subject{Role: rights.Gateway, Name: "lost"}
	_, err := rpc.NewProviderClient(c.clientAs(c.ca.Issue(lost.Role, lost.Name))).ChangeHost(g.ctx(),
		&rpc.ChangeHostRequest{Role: lost.Role, Name: lost.Name, Record: &rpc.HostRecord{}})
	wantErr(t, err, nil)

	expect := func(gatewayLevel uint32, obstacle string) {
		t.Helper()
		request := &rpc.StatusRequest{Gateway: &rpc.GatewayReport{Level: gatewayLevel}}

		// A concurrent round of the housekeeper may replace the node's report with an older one.
		testenv.Eventually(t, "the leader has the current reports", func() error {
			_, err := rpc.NewProviderClient(g.cl).Status(g.ctx(), request)
			wantErr(t, err, nil)

			n.members.Membership.Maintain(g.ctx())
			reply := g.admit(0)
			status, err := rpc.NewProviderClient(g.cl).Status(g.ctx(), request)
			wantErr(t, err, nil)

			hasKey := len(reply.GetLeafKey()) > 0
			if hasKey && obstacle != "" {
				t.Fatalf("the cluster has a key; want the obstacle %q", obstacle)
			}
			if !hasKey && obstacle == "" {
				return fmt.Errorf("the cluster has no key: refusal %q", reply.GetRefusal())
			}
			if !strings.HasPrefix(reply.GetRefusal(), obstacle) || status.GetLeafKeyObstacle() != reply.GetRefusal() {
				return fmt.Errorf("refusal %q and status %q, want %q", reply.GetRefusal(), status.GetLeafKeyObstacle(), obstacle)
			}
			return nil
		})
	}

	expect(0, "node n1 has not completed its upgrade")
	onTrial.Store(false)
	expect(0, "gateway gw has not completed its upgrade")
	expect(members.ReportedLevel(true), "gateway gw has not completed its upgrade")
	expect(members.Level, "gateway lost is unreachable")
	if level := consensus.View(n.raft, (*meta.State).Level); level != meta.LevelJournal {
		t.Errorf("level %d without a key", level)
	}

	wantErr(t, n.members.Registrar.LowerKeyStatus(g.ctx(), lost, meta.Revoked), nil)
	expect(members.Level, "")
}

// A status that names no obstacle before the key exists would pass for that of an earlier release.
func TestStatusNamesAnObstacleUntilTheKeyExists(t *testing.T) {
	c := startCluster(t, 1)
	operator := rpc.NewProviderClient(c.clientAs(c.ca.Issue(rights.Operator, "admin")))
	status, err := operator.Status(t.Context(), &rpc.StatusRequest{})
	wantErr(t, err, nil)

	if got := status.GetLeafKeyObstacle(); got != "the leader has not created the key yet" {
		t.Errorf("the obstacle is %q", got)
	}
}

// The leader learns of a gateway's level from the node that the gateway calls.
//
//weir:extra
func TestLeafKeyWaitsForAnUnreachableNode(t *testing.T) {
	c := startCluster(t, 3)
	absent := c.follower()
	c.stop(absent)

	g := c.gateway()
	g.mustOpen()

	// A node that is slow to report, or that a new leader has not asked yet, also counts as unreachable.
	testenv.Eventually(t, "the refusal names the stopped node", func() error {
		reply := g.admit(0)
		if len(reply.GetLeafKey()) > 0 {
			t.Fatal("the cluster has a key although a node is stopped")
		}
		if reply.GetRefusal() != "node "+absent+" is unreachable" {
			return fmt.Errorf("refusal %q", reply.GetRefusal())
		}
		return nil
	})

	c.start(absent)
	atFollower, err := rpc.Dial(rpc.ClientOptions{Addresses: []string{c.addrs[c.follower()]}, TLS: c.ca.Issue(rights.Gateway, "gw")})
	if err != nil {
		t.Fatal(err)
	}
	defer atFollower.Close()

	testenv.Eventually(t, "the cluster has a key", func() error {
		_, err := rpc.NewProviderClient(atFollower).Status(g.ctx(), &rpc.StatusRequest{Gateway: &rpc.GatewayReport{Level: members.Level}})
		if reply := g.admit(0); len(reply.GetLeafKey()) == 0 {
			return errors.Join(err, errors.New(reply.GetRefusal()))
		}
		return nil
	})

	c.stop(c.follower())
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
