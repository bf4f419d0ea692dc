package raftstore

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weirstor/weir/replicate/rpc"
)

// Removed reports whether the cluster has said that this node is no member any more.
func (n *Node) Removed() bool { return n.removed.Load() && n.LeaderAddress() == "" }

// checkMembership asks the others, while no leader speaks to this node, whether it is still one of them: Raft tells nothing to a
// server that was removed in its absence.
func (n *Node) checkMembership() {
	if n.LeaderAddress() != "" {
		n.removed.Store(false)
		return
	}
	ctx, cancel := context.WithTimeout(n.ctx, hereTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, addr := range n.elsewhere() {
		wg.Go(func() {
			if !n.removed.Load() && n.disownedAt(ctx, addr) {
				n.noteRemoved(addr)
			}
		})
	}
	wg.Wait()
}

// noteRemoved takes the word of the node at addr that this one is no member.
func (n *Node) noteRemoved(addr string) {
	if !n.removed.Swap(true) {
		n.log.Warn("this node was removed from its cluster; weir status says what to do", "told_by", addr)
	}
}

// disownedAt reports whether the node at addr refuses this one's certificate, or leads a cluster without it. A node that has never
// been a member is only waiting to become one.
func (n *Node) disownedAt(ctx context.Context, addr string) bool {
	cc, err := rpc.DialNode(addr, n.opt.TLS, nil)
	if err != nil {
		return false
	}
	defer func() { _ = cc.Close() }() // nothing is left to do on it
	wasMember := len(n.members()) > 0
	lead, err := rpc.NewClusterClient(cc).Lead(ctx, &rpc.LeadRequest{})
	if !lead.GetLeading() || !wasMember {
		return errors.Is(rpc.FromStatus(err), rpc.ErrRevoked)
	}
	st, err := rpc.NewProviderClient(cc).Status(ctx, &rpc.StatusRequest{})
	if err != nil { // a removed node may still ask who leads, in order to join again
		return errors.Is(rpc.FromStatus(err), rpc.ErrRevoked)
	}
	return !slices.ContainsFunc(st.GetNodes(), func(m *rpc.NodeStatus) bool { return m.GetId() == n.ID() })
}
