package standby

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// RemoveDisk implements rpc.ProviderServer.
func (s *DiskService) RemoveDisk(ctx context.Context, r *rpc.RemoveDiskRequest) (*rpc.RemoveDiskReply, error) {
	id, err := rpc.ToUUID(r.GetId())
	if err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	d, there := consensus.Try(s.raft, func(st *meta.State) (meta.Disk, bool) { return st.Disks.Get(id) })
	if was := r.GetWas(); !there && was != nil {
		return &rpc.RemoveDiskReply{Still: s.awaitDetached(ctx, meta.Disk{
			ID:    id,
			Node:  was.GetNode(),
			Place: was.GetPlace(),
		}, true)}, nil
	}

	if there && !r.GetForce() {
		if m, err := s.diskAt(ctx, d); err == nil && m.GetDoubted() {
			return nil, fmt.Errorf("%w: disk %s may no longer hold its recovery point: its file was removed or replaced, or another program has written to it; "+
				"it can be detached when it is clean again%s", rpc.ErrInUse, d.Place, reasonSuffix(m.GetError()))
		}
	}

	if _, err := s.raft.Propose(&meta.RemoveDisk{ID: id}); err != nil {
		return nil, err
	}
	return &rpc.RemoveDiskReply{Still: s.awaitDetached(ctx, d, false)}, nil
}

func reasonSuffix(why string) string {
	if why == "" {
		return ""
	}
	return ": " + why
}

// diskAt returns the status of a disk from its node, or nil if the node does not know the disk. The
// node checks the disk before it answers.
func (s *DiskService) diskAt(ctx context.Context, d meta.Disk) (*rpc.DiskStatus, error) {
	if d.Node != s.raft.Name() {
		list, err := s.disksAt(ctx, d.Node, d.Group)
		return list[d.ID], err
	}
	for _, st := range s.ownDisks(d.Group) {
		if st.Spec.ID == d.ID {
			return diskStatus(d, map[ident.UUID]replica.DiskStatus{d.ID: st}), nil
		}
	}
	return nil, nil
}

// detachPoll is the time between checks whether a node has detached a disk.
const detachPoll = 50 * time.Millisecond

// detachTimeout is how long a reachable node may take to detach a disk. It first finishes the
// change in progress.
const detachTimeout = 20 * time.Second

// awaitDetached waits until the node of a removed disk has detached it, and then returns "".
// Otherwise it returns a warning: the node may still be writing, or it left the disk between two
// points. again says that the latter was already reported. A node that was removed from the cluster
// no longer writes.
func (s *DiskService) awaitDetached(ctx context.Context, d meta.Disk, again bool) string {
	if _, member := consensus.Try(s.raft, func(st *meta.State) (meta.Node, bool) { return st.Members.Named(d.Node) }); !member {
		return ""
	}

	ctx, cancel := context.WithTimeout(ctx, detachTimeout)
	defer cancel()

	silent, heard := time.Now().Add(port.PeerStatusTimeout), false
	for {
		m, err := s.diskAt(ctx, d)
		switch {
		case err == nil && m == nil:
			return ""
		case m.GetState() == string(disk.Detached) && again:
			return ""
		case m.GetState() == string(disk.Detached):
			return "it holds no recovery point: " + m.GetError()
		}

		heard = heard || err == nil
		if !heard && time.Now().After(silent) || backoff.Sleep(ctx, detachPoll) != nil {
			return fmt.Sprintf("node %s has not confirmed that it detached the disk: it may continue to write to %s until it does", d.Node, d.Place)
		}
	}
}

// detachingDisks returns this node's disks that were removed from the State but are not detached
// yet, or were left between two points.
func (s *DiskService) detachingDisks(follow []meta.Disk, own map[ident.UUID]replica.DiskStatus) []*rpc.DiskStatus {
	var out []*rpc.DiskStatus
	for id, st := range own {
		if !slices.ContainsFunc(follow, func(d meta.Disk) bool { return d.ID == id }) {
			spec := st.Spec
			d := meta.Disk{
				ID:     id,
				Group:  spec.Group,
				Volume: spec.Volume,
				Node:   s.raft.Name(),
				Kind:   string(spec.Kind),
				Place:  spec.Place,
				Policy: string(spec.Policy),
			}
			out = append(out, diskStatus(d, own))
		}
	}

	return out
}

// MoveDisks implements rpc.PointsServer.
func (s *DiskService) MoveDisks(ctx context.Context, r *rpc.MoveDisksRequest) (*rpc.MoveDisksReply, error) {
	volume, err1 := rpc.ToUUID(r.GetVolume())
	from, err2 := rpc.ToGroup(r.GetFrom())
	to, err3 := rpc.ToGroup(r.GetGroup())
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	err := s.levels.RequireEnabled(ctx, meta.LevelDeltas)
	if err == nil && !r.GetCheck() {
		_, err = s.raft.Propose(&meta.ReassignDisks{Volume: ident.VolumeID{UUID: volume}, From: from, To: to})
	}
	return &rpc.MoveDisksReply{}, err
}
