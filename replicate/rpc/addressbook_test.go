package rpc

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"
)

// One node's response lists the others, so the client finds them after all its configured nodes
// have stopped.
func TestClientLearnsWhereNodesAre(t *testing.T) {
	nodes, stop, conf := startNodes(t, 3)
	var all []string
	for _, n := range nodes {
		all = append(all, n.address)
	}

	slices.Sort(all)
	for _, n := range nodes {
		n.book = func() []string { return all }
	}

	c := dialNodes(t, conf, nil, nodes[0].address)
	if got := c.AddressBook(); got != nil {
		t.Errorf("a new client has the book %v", got)
	}

	askLeader(t, c)
	if got := c.AddressBook(); !slices.Equal(got, all) {
		t.Fatalf("learnt %v, want %v", got, all)
	}

	stop[0]()
	nodes[0].leader.Store(nodes[2].address)
	if got := askLeader(t, c); got != nodes[2].address {
		t.Fatalf("answered by %s, want %s", got, nodes[2].address)
	}

	for _, n := range nodes {
		n.book = func() []string { return []string{nodes[2].address} }
	}

	askLeader(t, c)
	if got := c.AddressBook(); !slices.Equal(got, []string{nodes[2].address}) {
		t.Errorf("learnt %v, want what was told last", got)
	}
	if got := c.Addresses(); !slices.Contains(got, nodes[1].address) || !slices.Contains(got, nodes[0].address) {
		t.Errorf("%v: an address that was configured, or told before, is forgotten", got)
	}
}

// Invalid address lists are ignored, and the number of remembered addresses is bounded.
func TestBookRefusesNonsense(t *testing.T) {
	_, conf := testTLS(t)
	c := dialNodes(t, conf, nil, "127.0.0.1:1")
	for _, v := range []string{"", ",", "a:1,", strings.Repeat("a:1,", addressBookMax) + "a:1", strings.Repeat("a", addressSize+1)} {
		c.updateAddressBook(metadata.Pairs(nodesKey, v))
		if c.AddressBook() != nil {
			t.Errorf("%.20q was taken for %v", v, c.AddressBook())
		}
	}

	c.updateAddressBook(metadata.Pairs(nodesKey, "a:1", nodesKey, "b:1"))
	if c.AddressBook() != nil {
		t.Error("two lists were taken")
	}

	for i := range 10 * fallbackAddressesMax {
		c.SetAddressBook([]string{fmt.Sprintf("a:%d", i+1)})
	}

	if n := len(c.Addresses()); n != fallbackAddressesMax+2 {
		t.Errorf("%d addresses are known", n)
	}
}
