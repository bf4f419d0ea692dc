package raftstore

import (
	"errors"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestTokenForNewGateways(t *testing.T) {
	c := admitting(t, 1, "n1")
	token, key := c.token("gateway", enroll.NewGateways, time.Hour), c.ca.NewKey()
	refused := func(what string, token enroll.Token, name string) {
		t.Helper()
		if _, err := enroll.Enroll(t.Context(), token, name, c.ca.NewKey()); !errors.Is(err, enroll.ErrRefused) {
			t.Errorf("%s: %v", what, err)
		}
	}

	for range 2 { // the second time after a lost reply
		if _, err := enroll.Enroll(t.Context(), token, "a", key); err != nil {
			t.Fatal(err)
		}
	}

	asNode := token
	asNode.Role = "node"
	refused("a node", asNode, "n2")
	refused("a second gateway of one name", token, "a")
	refused("that name with a token for anybody", c.token("gateway", "", time.Hour), "a")
	refused("that name with a later token", c.token("gateway", enroll.NewGateways, time.Hour), "a")

	if _, err := enroll.Enroll(t.Context(), token, "b", c.ca.NewKey()); err != nil {
		t.Fatal(err)
	}
	if _, err := c.operatorCalls().RemoveToken(t.Context(), &rpc.RemoveTokenRequest{Id: meta.TokenHash(enroll.Hash(token.Secret[:])).String()}); err != nil {
		t.Fatal(err)
	}

	refused("a revoked token", token, "c")
	_, err := c.operatorCalls().AddToken(t.Context(), &rpc.AddTokenRequest{
		Role: "node",
		Name: enroll.NewGateways,
		Ttl:  int64(time.Hour),
	})
	wantErr(t, err, rpc.ErrBadRequest)
}
