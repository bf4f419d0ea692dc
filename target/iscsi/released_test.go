package iscsi_test

import (
	"testing"

	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/memory"
)

// The offered API has the address of the peer in two fields, and the server fills in both.
func TestAttemptHasBothPeers(t *testing.T) {
	p := &place{detached: make(chan struct{}, 1)}
	addr, _ := serve(t, new(shelf).with("v", memory.New(mib, 512), func(*iscsi.TargetInfo) {}), iscsi.Options{Attach: p.attach})
	s, err := initiator.Dial(t.Context(), addr, iscsi.IQN("v"), initiator.Options{})
	if err != nil {
		t.Fatal(err)
	}
	_ = s.Logout()
	p.gone(t)
	if a := p.last; a.Peer == nil || a.Peer != a.Machine.Peer {
		t.Errorf("Peer is %v, Machine.Peer is %v", a.Peer, a.Machine.Peer)
	}
}
