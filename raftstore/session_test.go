package raftstore

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// When many gateways take a group from the same holder at once, one wins. It may repeat the request
// after a lost response, and the others learn who owns the group.
func TestTakenFromOneGateway(t *testing.T) {
	c := startCluster(t, 3)
	first := c.gateway()
	first.mustOpen()
	first.commit("")

	calls := rpc.NewProviderClient(first.cl)
	take := func(id ident.UUID) error {
		_, err := calls.OpenSession(first.ctx(), &rpc.OpenSessionRequest{
			Group:       first.group.UUID[:],
			Gateway:     id[:],
			GatewayName: "gw",
			Takeover:    true,
			Replace:     true,
			Holder:      first.id[:],
		})
		return err
	}

	var wg sync.WaitGroup
	var winner atomic.Pointer[ident.UUID]
	for range 16 {
		wg.Go(func() {
			id := ident.NewUUID()
			switch err := take(id); {
			case err == nil && !winner.CompareAndSwap(nil, &id):
				t.Errorf("%s and %s both took the group from one gateway", id, winner.Load())
			case err != nil && !errors.Is(err, rpc.ErrOwned):
				t.Error(err)
			}
		})
	}

	wg.Wait()
	if winner.Load() == nil {
		t.Fatal("nobody got the group")
	}
	if err := take(*winner.Load()); err != nil {
		t.Errorf("the same gateway again: %v", err)
	}
}

// A slow session opening for one group does not block the sessions of other groups.
func TestOpeningWaitsForItsOwnGroup(t *testing.T) {
	c := startCluster(t, 1)
	slow, other := c.gateway(), c.gateway()
	unlock := c.nodes["n1"].services.sessions.LockGroup(slow.group)
	other.mustOpen()
	unlock()
	slow.mustOpen()
	c.nodes["n1"].services.sessions.LockGroup(slow.group)() // the service has released it
}
