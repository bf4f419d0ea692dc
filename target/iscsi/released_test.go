package iscsi_test

import (
	"net"
	"testing"

	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/memory"
)

// The literals of both releases compile.
var (
	_ = iscsi.Attempt{Peer: &net.TCPAddr{}}
	_ = iscsi.Attempt{Machine: iscsi.Machine{Peer: &net.TCPAddr{}, Alias: "host"}}
)

// The server fills in the address wherever a program of either release reads it.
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
