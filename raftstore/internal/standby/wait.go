package standby

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// WaitPoint implements rpc.ProviderServer. A forwarded call waits only for the disks of this node
// that it names.
func (s *DiskService) WaitPoint(ctx context.Context, r *rpc.WaitPointRequest) (*rpc.WaitPointReply, error) {
	p, err := convert.ToPoint(r.GetPoint())
	if err != nil {
		return nil, err
	}
	if port.Forwarded(ctx) {
		return s.waitOwnDisks(ctx, p, r.GetDiskIds())
	}

	// Only the leader is certain to know a disk that was added before the call.
	may := s.raft.RequireLeader
	if r.GetDisks() {
		may = s.raft.Consistent
	}
	if err := may(ctx); err != nil {
		return nil, err
	}

	err = s.raft.Wait(ctx, func(st *meta.State) (bool, error) { return st.Reached(p) })
	if err == nil && r.GetVerified() {
		err = s.waitVerified(ctx, p)
	}
	if err == nil && r.GetDisks() {
		err = s.waitDisks(ctx, p)
	}
	if err != nil {
		return nil, err
	}

	g, err := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(p.Group) })
	return &rpc.WaitPointReply{Head: rpc.FromPoint(g.Head)}, err
}

// waitVerified returns when any replica has ingested and verified p or a later point.
func (s *DiskService) waitVerified(ctx context.Context, p ident.Point) error {
	replicas, err := consensus.Try(s.raft, func(st *meta.State) (meta.Replicas, error) { return st.ReplicasOf(p.Group) })
	if err != nil {
		return err
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	errs := make([]error, len(replicas))
	var waits sync.WaitGroup
	for i, node := range replicas {
		waits.Go(func() {
			if errs[i] = s.waitDisksAt(ctx, node.Name, nil, p); errs[i] == nil {
				cancel()
			}
		})
	}

	waits.Wait()
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

func (s *DiskService) waitOwnDisks(ctx context.Context, p ident.Point, disks [][]byte) (*rpc.WaitPointReply, error) {
	if len(disks) > meta.MaxDisks {
		return nil, fmt.Errorf("%w: %d disks, at most %d", rpc.ErrBadRequest, len(disks), meta.MaxDisks)
	}
	ids := make([]ident.UUID, len(disks))
	for i, b := range disks {
		var err error
		if ids[i], err = rpc.ToUUID(b); err != nil {
			return nil, fmt.Errorf("disk: %w", err)
		}
	}
	return &rpc.WaitPointReply{}, s.copies.WaitApplied(ctx, p, ids...)
}

// waitDisks returns when every disk of p's group is at p or a later point. It takes the disks from
// the State, even if their nodes do not know of them yet.
func (s *DiskService) waitDisks(ctx context.Context, p ident.Point) error {
	for {
		var disks []meta.Disk
		for _, d := range consensus.View(s.raft, func(st *meta.State) []meta.Disk { return st.Disks.All() }) {
			if d.Group == p.Group {
				disks = append(disks, d)
			}
		}
		removed, err := s.waitListed(ctx, p, disks)
		if err == nil || !removed || ctx.Err() != nil {
			return err
		}
	}
}

// waitListed is waitDisks for the given disks. It fails with removed set if one of them is removed.
func (s *DiskService) waitListed(ctx context.Context, p ident.Point, disks []meta.Disk) (removed bool, err error) {
	nodes := make(map[string][]ident.UUID)
	for _, d := range disks {
		nodes[d.Node] = append(nodes[d.Node], d.ID)
	}

	ctx, cancel := context.WithCancel(ctx)
	var gone atomic.Bool
	var watch sync.WaitGroup
	watch.Go(func() {
		err := s.raft.Wait(ctx, func(st *meta.State) (bool, error) {
			for _, d := range disks {
				if _, ok := st.Disks.Get(d.ID); !ok {
					return true, nil
				}
			}
			return false, nil
		})
		if err == nil {
			gone.Store(true)
			cancel()
		}
	})

	waits, waiting := errgroup.WithContext(ctx)
	for name, ids := range nodes {
		waits.Go(func() error { return s.waitDisksAt(waiting, name, ids, p) })
	}

	err = waits.Wait()
	cancel()
	watch.Wait()
	return gone.Load(), err
}

// waitDisksAt waits until the node called name has ingested p, and its disks with the given IDs
// have reached it.
func (s *DiskService) waitDisksAt(ctx context.Context, name string, ids []ident.UUID, p ident.Point) error {
	if name == s.raft.Name() {
		return s.copies.WaitApplied(ctx, p, ids...)
	}

	node, err := s.raft.Node(name)
	if err != nil {
		return fmt.Errorf("disks of a node that was removed: %w", err)
	}

	q := &rpc.WaitPointRequest{Point: rpc.FromPoint(p), Disks: true}
	for _, id := range ids {
		q.DiskIds = append(q.DiskIds, id[:])
	}

	_, err = port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.WaitPointReply, error) {
		return rpc.NewProviderClient(cc).WaitPoint(ctx, q)
	})
	if err != nil {
		return fmt.Errorf("disks of node %s: %w", name, err)
	}
	return nil
}
