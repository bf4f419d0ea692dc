package raftstore

import (
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

// The first status of a cluster's only node has its groups, although it must first apply its log.
func TestFirstStatusAfterAStartHasTheGroups(t *testing.T) {
	c := startRealCluster(t, 1)
	c.gateway().mustOpen()
	c.stop("n1")
	node := c.open("n1") // start would wait for the log

	conn, err := node.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	st, err := rpc.NewProviderClient(conn).Status(t.Context(), &rpc.StatusRequest{})
	if err != nil || len(st.GetGroups()) != 1 {
		t.Errorf("%d groups, want 1: %v", len(st.GetGroups()), err)
	}
}
