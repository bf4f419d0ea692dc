package commit

import (
	"errors"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestGroupsOfAGatewayAreLimited(t *testing.T) {
	s := meta.New()
	apply := func(cmd meta.Command) {
		if r := s.Apply(1, meta.Encode(cmd)); r.Err != nil {
			t.Fatalf("%T: %v", cmd, r.Err)
		}
	}

	want := func(gateway string, want error) {
		t.Helper()
		if err := checkGroupLimit(s, gateway); !errors.Is(err, want) {
			t.Fatalf("gateway %s: %v, want %v", gateway, err, want)
		}
	}

	apply(&meta.Init{Cluster: ident.ClusterID{UUID: ident.NewUUID()}, Replicas: 1})
	apply(&meta.SetNode{Node: meta.Node{Name: "n1", ID: "n1/1", Address: "n1:1"}})
	apply(&meta.OpenSession{Group: ident.GroupID{UUID: ident.NewUUID()}, Gateway: ident.NewUUID()})

	for range rpc.MaxGatewayGroups {
		want("gw", nil)
		apply(&meta.OpenSession{Group: ident.GroupID{UUID: ident.NewUUID()}, Gateway: ident.UUID{1}, GatewayName: "gw"})
	}

	want("gw", rpc.ErrFull)
	want("other", nil)
}

func TestGroupLocksAreFreed(t *testing.T) {
	var l groupLocks
	a, b := ident.GroupID{UUID: ident.UUID{1}}, ident.GroupID{UUID: ident.UUID{2}}
	unlock := l.lock(a)
	var wg sync.WaitGroup
	wg.Go(func() { l.lock(a)() })
	l.lock(b)()
	unlock()
	wg.Wait()
	if n := len(l.locks); n != 0 {
		t.Errorf("%d locks are left", n)
	}
}
