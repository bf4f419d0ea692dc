package raftstore

import (
	"crypto/ecdsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// admitting starts nodes that accept join tokens. Those in signers have the CA key.
func admitting(t *testing.T, n int, signers ...string) *testCluster {
	t.Helper()
	c := newTestCluster(t)
	c.tokens, c.signers = true, signers
	return c.startNodes(n)
}

func (c *testCluster) token(role, name string, life time.Duration) enroll.Token {
	c.t.Helper()
	r, err := c.operatorCalls().AddToken(c.t.Context(), &rpc.AddTokenRequest{Role: role, Name: name, Ttl: int64(life)})
	if err != nil {
		c.t.Fatal(err)
	}
	token, err := enroll.Parse(r.GetToken())
	if err != nil {
		c.t.Fatal(err)
	}
	return token
}

// endedToken returns an expired token.
func (c *testCluster) endedToken() enroll.Token {
	c.t.Helper()
	token, err := enroll.NewToken("node", c.ca.Cert.Raw, []string{c.addrs[c.leader()]})
	if err != nil {
		c.t.Fatal(err)
	}
	ago := time.Now().Add(-time.Hour).UnixNano()
	t := meta.Token{Hash: enroll.Hash(token.Secret[:]), Role: "node", Issuer: "operator/op", Expires: ago + 1}
	if _, err := c.nodes[c.leader()].raft.Propose(&meta.AddToken{Token: t, Now: ago}); err != nil {
		c.t.Fatal(err)
	}
	return token
}

// entered returns the TLS configuration of a machine that has joined.
func (c *testCluster) entered(r *enroll.Reply, key *ecdsa.PrivateKey) *tls.Config {
	c.t.Helper()
	cert, err := x509.ParseCertificate(r.Certificate)
	if err != nil {
		c.t.Fatal(err)
	}
	conf := c.ca.Issue(rights.Operator, "template")
	conf.Certificates = []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}}
	return conf
}

// TestEnter joins a node and a gateway by token through a follower, while only another follower has
// the CA key. The node becomes a member, and the gateway commits.
func TestEnter(t *testing.T) {
	c := admitting(t, 3, "n2")
	token := c.token("node", "", time.Minute)
	token.Addresses = []string{c.addrs[c.follower()]}

	key := c.ca.NewKey()
	reply, err := enroll.Enroll(t.Context(), token, "n4", key)
	if err != nil {
		t.Fatal(err)
	}
	if len(reply.Addresses) != 3 || len(reply.Key) == 0 {
		t.Errorf("a node gets %d addresses and %d bytes of the authority's key", len(reply.Addresses), len(reply.Key))
	}

	opt := c.options("n4")
	opt.TLS, opt.Join = c.entered(reply, key), reply.Addresses
	c.openWith("n4", opt)

	if err := c.nodes["n4"].WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}

	key = c.ca.NewKey()
	reply, err = enroll.Enroll(t.Context(), c.token("gateway", "gw", time.Minute), "gw", key)
	if err != nil {
		t.Fatal(err)
	}
	if len(reply.Key) != 0 {
		t.Error("a gateway got the authority's key")
	}

	g := c.gateway()
	g.cl = c.clientAs(c.entered(reply, key))
	g.mustOpen()
	g.commit("")
}

// TestTokenIsRefused covers the tokens that must be rejected.
func TestTokenIsRefused(t *testing.T) {
	c := admitting(t, 1, "n1")
	other := admitting(t, 1, "n1")
	used := c.token("node", "", time.Minute)
	key := c.ca.NewKey()
	if _, err := enroll.Enroll(t.Context(), used, "n8", key); err != nil {
		t.Fatal(err)
	}
	if _, err := enroll.Enroll(t.Context(), used, "n8", key); err != nil {
		t.Errorf("the same machine again, after a lost answer: %v", err)
	}

	ended := c.endedToken()
	revoked := c.token("node", "", time.Minute)
	ids, err := c.operatorCalls().Tokens(t.Context(), &rpc.TokensRequest{})
	if err != nil {
		t.Fatal(err)
	}

	last := ids.GetTokens()[len(ids.GetTokens())-1]
	if _, err := c.operatorCalls().RemoveToken(t.Context(), &rpc.RemoveTokenRequest{Id: last.GetId()}); err != nil {
		t.Fatal(err)
	}

	wrongCA := c.token("node", "", time.Minute)
	wrongCA.Addresses = []string{other.addrs["n1"]}
	foreign := other.token("node", "", time.Minute)
	foreign.Addresses, foreign.Fingerprint = []string{c.addrs["n1"]}, used.Fingerprint
	asNode := c.token("gateway", "", time.Minute)
	asNode.Role = "node"

	for what, tc := range map[string]struct {
		token enroll.Token
		name  string
		want  error
		says  string
	}{
		"replayed":                 {used, "n9", enroll.ErrRefused, "node n8 has used it"},
		"replayed for the same":    {used, "n8", enroll.ErrRefused, "node n8 has used it"},
		"ended":                    {ended, "n9", enroll.ErrRefused, "it expired"},
		"revoked":                  {revoked, "n9", enroll.ErrRefused, "revoked"},
		"of another cluster":       {foreign, "n9", enroll.ErrRefused, "has not issued"},
		"answered by another":      {wrongCA, "n9", enroll.ErrAuthority, other.ca.Cluster.String()},
		"for another role":         {asNode, "n9", enroll.ErrRefused, "for a gateway"},
		"for another name":         {c.token("node", "n7", time.Minute), "n9", enroll.ErrRefused, `for node "n7"`},
		"for a node that is there": {c.token("node", "", time.Minute), "n1", enroll.ErrRefused, "is a member"},
		"of a secret that is wrong": {enroll.Token{
			Role:        "node",
			Fingerprint: used.Fingerprint,
			Addresses:   used.Addresses,
		}, "n1", enroll.ErrRefused, "has not issued"},
	} {
		_, err := enroll.Enroll(t.Context(), tc.token, tc.name, c.ca.NewKey())
		if !errors.Is(err, tc.want) || !strings.Contains(err.Error(), tc.says) {
			t.Errorf("a token %s: %v, want %v and %q", what, err, tc.want, tc.says)
		}
	}
}

// When many machines use one token at once, exactly one joins.
func TestTokenOnce(t *testing.T) {
	c := admitting(t, 3, "n1", "n2", "n3")
	token := c.token("gateway", "", time.Minute)
	const machines = 6
	errs := make(chan error, machines)
	for range machines {
		key := c.ca.NewKey()
		go func() {
			_, err := enroll.Enroll(t.Context(), token, "gw", key)
			errs <- err
		}()
	}

	admitted := 0
	for range machines {
		err := <-errs
		if err == nil {
			admitted++
		} else if !errors.Is(err, enroll.ErrRefused) {
			t.Errorf("refused by %v", err)
		}
	}

	if admitted != 1 {
		t.Errorf("%d machines have entered with one token", admitted)
	}
}

// A gateway cannot create tokens, and nobody can join if no node has the CA key.
func TestTokensNeedAnOperator(t *testing.T) {
	c := admitting(t, 1)
	_, err := rpc.NewClusterClient(c.client()).AddToken(t.Context(), &rpc.AddTokenRequest{Role: "node", Ttl: int64(time.Minute)})
	wantErr(t, err, rpc.ErrBadRequest)
	_, err = c.operatorCalls().AddToken(t.Context(), &rpc.AddTokenRequest{Role: "root", Ttl: int64(time.Minute)})
	wantErr(t, err, rpc.ErrBadRequest)
	_, err = c.operatorCalls().AddToken(t.Context(), &rpc.AddTokenRequest{Role: "node", Ttl: int64(365 * 24 * time.Hour)})
	wantErr(t, err, rpc.ErrBadRequest)
	_, err = enroll.Enroll(t.Context(), c.token("node", "", time.Minute), "n2", c.ca.NewKey())
	if !errors.Is(err, enroll.ErrRefused) || !strings.Contains(err.Error(), "weir cert issue") {
		t.Errorf("without the authority's key: %v, want advice", err)
	}
}

// Tokens survive a restart from a Raft snapshot.
func TestSnapshotKeepsTokens(t *testing.T) {
	c := admitting(t, 1, "n1")
	token := c.token("gateway", "", time.Minute)
	if err := c.nodes["n1"].raft.Core().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	c.stop("n1")
	c.start("n1")
	if _, err := enroll.Enroll(t.Context(), token, "gw", c.ca.NewKey()); err != nil {
		t.Fatal(err)
	}
}

func TestOldNodeDoesNotJoinAnUpgradedCluster(t *testing.T) {
	c := startCluster(t, 1)
	_, err := rpc.NewProviderClient(c.clientAs(c.ca.Issue(rights.Node, "old"))).Join(t.Context(), &rpc.JoinRequest{
		Id:      "old/1",
		Name:    "old",
		Address: "127.0.0.1:1",
	})
	wantErr(t, err, rpc.ErrTooOld)
}
