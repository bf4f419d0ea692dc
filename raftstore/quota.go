package raftstore

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// meteredPacks are the wire packs of a node; it takes no more of a group whose points hold here what the group's quota allows.
// Each replica decides by what it holds itself, so a group stops when a quorum of its replicas is at the quota. What is on its
// way then comes on top: packs that were stored before they are taken in.
type meteredPacks struct {
	packStore
	n *Node
}

// Put implements packStore. A pack that is here already is not refused.
func (s meteredPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if err := s.n.overQuota(group); err != nil && !s.Has(id) {
		return err
	}
	return s.packStore.Put(group, id, b)
}

// meteredCopies is what copies offer that know what a group holds.
type meteredCopies interface {
	Held(group ident.GroupID) (bytes int64, ok bool)
}

// held returns how many bytes of store packs a group's points take on this node; 0 while that is not known.
func (n *Node) held(group ident.GroupID) uint64 {
	if c, ok := n.copies.(meteredCopies); ok {
		if bytes, known := c.Held(group); known {
			return uint64(max(bytes, 0))
		}
	}
	return 0
}

// overQuota returns rpc.ErrQuota while the group holds here what it may.
func (n *Node) overQuota(group ident.GroupID) error {
	quota, name := try(n.fsm, func(s *meta.State) (uint64, string) {
		quota := s.QuotaOf(group)
		if quota == 0 {
			return 0, ""
		}
		g, err := s.Group(group)
		if err != nil {
			return 0, ""
		}
		return quota, g.GatewayName + "/" + g.Name
	})
	if quota == 0 {
		return nil
	}
	held := n.held(group)
	if held < quota {
		return nil
	}
	return fmt.Errorf("%w: points of group %s hold %d bytes on node %s, %d are allowed; raise the quota, delete snapshots or shorten retention",
		rpc.ErrQuota, name, held, n.opt.Name, quota)
}

// SetQuota implements rpc.PointsServer.
func (s *server) SetQuota(ctx context.Context, r *rpc.SetQuotaRequest) (*rpc.SetQuotaReply, error) {
	group, err := toGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	if err := s.requireLevel(ctx, levelQuotas); err != nil {
		return nil, err
	}
	if days := lockDays(s.fsm, group); days > 0 && r.GetBytes() > 0 {
		_, err = s.SetLock(ctx, &rpc.SetLockRequest{Group: r.GetGroup(), Days: days, QuotaBytes: r.GetBytes()})
		return &rpc.SetQuotaReply{}, err
	}
	_, err = s.propose(&meta.SetQuota{Group: group, Bytes: r.GetBytes()})
	return &rpc.SetQuotaReply{}, err
}
