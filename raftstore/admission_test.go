package raftstore

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// raftVoice returns a function that requests a pre-vote for an old term from a node, over a
// connection that stays open.
func raftVoice(t *testing.T, conf *tls.Config, addr string) func() error {
	stream := port.NewRaftStream(port.NewProtocolListener(&net.TCPAddr{}), conf, "127.0.0.1:1", port.RaftStallMax, nil)
	transport := port.NewRaftTransport(stream, nil, hclog.NewNullLogger())
	t.Cleanup(func() {
		_ = transport.Close()
		stream.Shutdown()
	})
	return func() error {
		ask := &raft.RequestPreVoteRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, LastLogTerm: 1 << 40}
		return transport.RequestPreVote("", raft.ServerAddress(addr), ask, &raft.RequestPreVoteResponse{})
	}
}

// A removed node's certificate is rejected by every method and protocol, as is one that it signs
// itself. With an empty data directory it can rejoin within an hour, but not later.
func TestRemovedNodeIsOut(t *testing.T) {
	c := newTestCluster(t)
	c.tokens, c.signers = true, []string{"n1", "n2"}
	var ahead atomic.Int64
	opt := c.options("n1")
	opt.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	n1 := c.openWith("n1", opt)
	conf := c.start("n2").opt.TLS
	g, operator, speak := c.gateway(), c.operator(), raftVoice(t, conf, n1.Address())
	g.mustOpen()
	wantErr(t, speak(), nil)

	remove := func() {
		wantErr(t, c.ask(operator, "Provider/Remove", &rpc.RemoveRequest{Name: "n2", Force: true}), nil)
		c.stop("n2")
		delete(c.addrs, "n2")
	}

	remove()

	removed := c.clientAs(conf)
	for _, method := range served(t, n1) {
		request := map[string]any{"Bulk/PutPack": &rpc.PutPackRequest{Forwarded: true}}[method]
		if err := c.ask(removed, method, request); errors.Is(err, rpc.ErrRevoked) == (method == "Provider/Join" || method == "Cluster/Lead") {
			t.Errorf("%s: %v", method, err)
		}
	}

	for _, connection := range []string{"an open", "a new"} {
		if speak() == nil {
			t.Errorf("it speaks Raft over %s connection", connection)
		}
	}

	if _, err := enroll.Renew(t.Context(), conf, []string{n1.Address()}); err == nil || !strings.Contains(err.Error(), "was removed") {
		t.Errorf("renewal: %v", err)
	}

	for name, r := range map[string]string{
		"n1":   rights.Node,
		"n9":   rights.Node,
		"gw":   rights.Gateway,
		"boss": rights.Operator,
	} {
		wantErr(t, c.ask(c.clientAs(c.ca.Issue(r, name)), "Provider/Join", nil), rpc.ErrRevoked)
	}

	g.commit("")

	wantErr(t, os.RemoveAll(filepath.Join(c.dir, "n2")), nil)
	opt = c.options("n2")
	opt.TLS = conf
	wantErr(t, c.openWith("n2", opt).WaitReady(g.ctx()), nil)
	wantErr(t, c.ask(removed, "Cluster/Tokens", nil), nil)

	testenv.Until(t, "its key is accepted", func() bool {
		k, _ := n1.members.Registrar.Roster().Find(c.nodes["n2"].raft.Identity().Key)
		return k.Standing == meta.Accepted
	})

	remove()
	ahead.Store(int64(members.RejoinTime + time.Minute))
	testenv.Until(t, "it may not join any more", func() bool { return errors.Is(c.ask(removed, "Provider/Join", nil), rpc.ErrRevoked) })
}

// A revocation takes effect at once, and holds on a restarted node that has no leader. The name can
// rejoin with a token.
func TestRevokedStaysOut(t *testing.T) {
	c := admitting(t, 2, "n1", "n2")
	g, operator := c.gateway(), c.operator()
	g.mustOpen()
	g.commit("")
	wantErr(t, c.ask(g.cl, "Provider/Status", nil), nil)

	key := c.ca.NewKey()
	if _, err := enroll.Enroll(t.Context(), c.token("gateway", "", time.Minute), "gw", key); err == nil {
		t.Fatal("a token for anybody gave the name of a gateway that runs")
	}

	wantErr(t, c.ask(operator, "Rights/Revoke", &rpc.RevokeRequest{Name: "gx"}), rpc.ErrUnknown)
	wantErr(t, c.ask(operator, "Rights/Revoke", &rpc.RevokeRequest{Name: "gw"}), nil)
	wantErr(t, g.open(false), rpc.ErrRevoked)

	if _, err := enroll.Enroll(t.Context(), c.token("gateway", "", time.Minute), "gw", key); err == nil {
		t.Fatal("a token for anybody gave the name of a revoked gateway")
	}

	reply, err := enroll.Enroll(t.Context(), c.token("gateway", "gw", time.Minute), "gw", key)
	if err != nil {
		t.Fatal(err)
	}

	stolen := g.cl
	g.cl = c.clientAs(c.entered(reply, key))
	g.mustOpen()

	version := c.nodes[c.leader()].members.Registrar.Roster().Version()
	testenv.Until(t, "the node has noted it", func() bool { return c.nodes["n1"].folder.SavedRoster().Version() >= version })
	c.stop("n2")
	c.stop("n1")
	c.open("n1")
	wantErr(t, c.ask(stolen, "Provider/Status", nil), rpc.ErrRevoked)
}

// A restarted node follows a leader that joined while the node was down.
func TestNodeThatWasAwayFollowsANewMember(t *testing.T) {
	c := startCluster(t, 3)
	c.stop("n3")
	c.start("n4")
	testenv.Until(t, "n4 leads", func() bool { return c.ask(c.operator(), "Cluster/Transfer", &rpc.TransferRequest{Name: "n4"}) == nil })
	n3 := c.open("n3")
	testenv.Until(t, "n3 knows n4", func() bool { _, err := n3.raft.Node("n4"); return err == nil })
}

// A retried join invalidates the replaced key, even if the first attempt got as far as the
// admission.
func TestJoinThatWasCutOffEndsTheReplacedKey(t *testing.T) {
	c := startCluster(t, 3)
	name := c.follower()
	leader, old := c.nodes[c.leader()], c.nodes[name].raft.Identity().Key
	testenv.Until(t, "all keys are listed", func() bool {
		err := leader.members.Registrar.QueryKeys(t.Context())
		_, listed := leader.members.Registrar.Roster().Find(old)
		return err == nil && listed
	})

	c.stop(name)
	conf, node := c.ca.Issue(rights.Node, name), meta.Node{Name: name, ID: name + "/2", Address: c.addrs[name]}
	testenv.Until(t, "it is admitted", func() bool {
		leader = c.nodes[c.leader()]
		return leader.members.Registrar.Replacing(t.Context(), node, port.KeyIn(conf.Certificates[0].Leaf, old.Subject)) == nil && leader.members.Membership.Admit(node) == nil
	})

	wantErr(t, c.ask(c.clientAs(conf), "Provider/Join", &rpc.JoinRequest{
		Name:    name,
		Id:      node.ID,
		Address: node.Address,
		Level:   members.Level,
	}), nil)

	testenv.Until(t, "the replaced key is revoked", func() bool {
		k, _ := leader.members.Registrar.Roster().Find(old)
		return k.Standing == meta.Revoked
	})
}

func TestRecoverRefusesARevokedKey(t *testing.T) {
	c := startRealCluster(t, 1)
	n, opt := c.nodes["n1"], c.options("n1")
	k := port.KeyIn(opt.TLS.Certificates[0].Leaf, n.raft.Identity().Key.Subject)
	k.Standing, opt.Listen = meta.Revoked, "127.0.0.1:0"
	testenv.Until(t, "the cluster keeps a roster", n.members.Registrar.Upgraded)
	_, err := n.raft.Propose(&meta.SetKeys{Keys: []meta.Key{k}, Leaked: n.raft.Identity().Issuer})
	wantErr(t, err, nil)
	c.stop("n1")
	_, err = Recover(t.Context(), opt, Force{RaftAside: true}, func(int64, int64) {})
	wantErr(t, err, ErrOwnKeyRevoked)

	opt.TLS = c.ca.Issue(rights.Node, "n1")
	_, err = Recover(t.Context(), opt, Force{RaftAside: true}, func(int64, int64) {})
	wantErr(t, err, nil)

	if _, listed := c.start("n1").members.Registrar.Roster().Find(port.KeyIn(opt.TLS.Certificates[0].Leaf, k.Subject)); !listed {
		t.Error("nodes that join would not know the new key")
	}
}
