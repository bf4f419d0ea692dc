package store

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// quotaPacks are the wire packs of a node; it takes no more of a group whose points have here what the group's quota allows.
// Each replica decides by what it has itself, so a group stops when a quorum of its replicas is at the quota. What is on its
// way then comes on top: packs that were stored before they are taken in.
type quotaPacks struct {
	packStore
	store *Store
}

// Put implements packStore. A pack that is here already is not refused.
func (s quotaPacks) Put(group ident.GroupID, id pack.ID, b []byte) error {
	if err := s.store.checkQuota(group); err != nil && !s.Has(id) {
		return err
	}
	return s.packStore.Put(group, id, b)
}

// StoredBytes returns how many bytes of store packs a group's points take on this node; 0 while that is not known.
func (s *Store) StoredBytes(group ident.GroupID) uint64 {
	if bytes, known := s.Copies.StoredBytes(group); known {
		return uint64(max(bytes, 0))
	}
	return 0
}

func (s *Store) hasQuota(group ident.GroupID) bool {
	return consensus.View(s.raft, func(st *meta.State) bool { return st.QuotaOf(group) > 0 })
}

// checkQuota returns rpc.ErrQuota while the group has here what it may.
func (s *Store) checkQuota(group ident.GroupID) error {
	quota, name := consensus.Try(s.raft, func(st *meta.State) (uint64, string) {
		quota := st.QuotaOf(group)
		if quota == 0 {
			return 0, ""
		}
		g, err := st.Group(group)
		if err != nil {
			return 0, ""
		}
		return quota, g.GatewayName + "/" + g.Name
	})
	if quota == 0 {
		return nil
	}
	stored := s.StoredBytes(group)
	if stored < quota {
		return nil
	}
	return fmt.Errorf("%w: points of group %s hold %d bytes on node %s, %d are allowed; raise the quota, delete snapshots or shorten retention",
		rpc.ErrQuota, name, stored, s.raft.Name(), quota)
}
