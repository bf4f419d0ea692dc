package retire

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// sweepRetry is the time between two attempts to free the space of one machine.
const sweepRetry = 10 * time.Second

var errCanceled = errors.New("the retirement was canceled")

// sweeper frees the space of retired machines at a node. It makes no call unless the cached status
// shows work.
type sweeper struct {
	*Service
	retryAt map[ident.GroupID]time.Time
}

func (s *sweeper) sweep(ctx context.Context) {
	st, _, _ := s.Cluster.Latest()

	// Every node also cleans up after the nodes that have left the cluster.
	responsible := func(node string) bool {
		return node == s.Cluster.LocalNode.Name() || !slices.ContainsFunc(st.GetNodes(), func(n *rpc.NodeStatus) bool { return n.GetName() == node })
	}

	for _, g := range st.GetGroups() {
		mark := g.GetMachine().GetRetirement()
		id, err := rpc.ToGroup(g.GetGroup())
		if mark == nil || err != nil || st.GetLeader() == "" || time.Now().Before(s.retryAt[id]) {
			continue
		}

		switch _, disks, _ := s.Cluster.LatestOf(id); {
		case slices.ContainsFunc(disks, func(d *rpc.DiskStatus) bool { return responsible(d.GetDisk().GetNode()) }),
			slices.ContainsFunc(mark.GetDisks(), func(d *rpc.MachineDisk) bool { return responsible(d.GetNode()) }):
			err = s.asNode(ctx, g, func(ctx context.Context, m machine) error { return s.removeDisks(ctx, m, responsible) })
		case len(disks)+len(mark.GetDisks()) == 0 && g.GetKept().GetLockedPoints() == 0 && !s.Proc.Clock.Now().Before(describe.FreeAt(mark)):
			err = s.asNode(ctx, g, s.deleteGroup)
		}

		_, repeated := s.retryAt[id]
		if delete(s.retryAt, id); err == nil {
			continue
		}

		s.retryAt[id] = time.Now().Add(sweepRetry)
		if !repeated && !errors.Is(err, errCanceled) && ctx.Err() == nil {
			s.Proc.EventsOf(g.GetName())("warning", "machine.retired", "the space of the retired machine "+g.GetMachine().GetName()+
				" is not free yet, and the node keeps trying: "+api.TextWithAdvice(err))
		}
	}
}

func (s *sweeper) removeDisks(ctx context.Context, m machine, responsible func(node string) bool) error {
	disks, err := m.standbyDisks(ctx)
	if err != nil {
		return err
	}

	disks = slices.DeleteFunc(disks, func(d *rpc.Disk) bool { return !responsible(d.GetNode()) })
	record, err := m.ChangeMachine(ctx, m.id, func(r *rpc.MachineRecord) error { return m.listFiles(r, disks) })
	if err != nil {
		return err
	}

	for _, d := range disks {
		if _, err := m.Calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: d.GetId(), Was: d, Force: true}); err != nil {
			return err
		}
	}

	for _, d := range record.GetRetirement().GetDisks() {
		if d.GetNode() != s.Cluster.LocalNode.Name() {
			continue
		}
		if err := disk.RemoveFile(d.GetPath(), m.id); err != nil {
			s.Proc.EventsOf(m.GetName())("warning", "disk.kept", fmt.Sprintf("the standby disk %s of the retired machine %s was not deleted: %v. "+
				"Delete it if nothing needs it", d.GetPath(), record.GetName(), err))
		}
	}

	_, err = m.ChangeMachine(ctx, m.id, func(r *rpc.MachineRecord) error {
		if mark := r.Retirement; mark != nil {
			mark.Disks = slices.DeleteFunc(mark.Disks, func(d *rpc.MachineDisk) bool { return responsible(d.GetNode()) })
		}
		return nil
	})
	return err
}

// listFiles adds the files that will be deleted to the mark, because the cluster forgets a disk
// when it is detached.
func (m machine) listFiles(r *rpc.MachineRecord, disks []*rpc.Disk) error {
	if r.Retirement == nil {
		return errCanceled
	}
	for _, d := range disks {
		listed := slices.ContainsFunc(r.Retirement.Disks, func(x *rpc.MachineDisk) bool { return x.GetNode() == d.GetNode() && x.GetPath() == d.GetPlace() })
		if !listed && m.deletes(r, d) {
			r.Retirement.Disks = append(r.Retirement.Disks, &rpc.MachineDisk{Node: d.GetNode(), Path: d.GetPlace()})
		}
	}
	return nil
}

func (s *sweeper) deleteGroup(ctx context.Context, m machine) error {
	current, err := m.MachineRecord(ctx, m.id)
	if err != nil || current.GetVersion() != m.GetMachine().GetVersion() {
		return err
	}
	if err := m.noteAtHosts(ctx, true); err != nil { // the request may have been interrupted before it did so
		return err
	}

	r, err := m.Calls.DeleteGroup(ctx, &rpc.DeleteGroupRequest{Group: m.GetGroup(), RecordVersion: current.GetVersion()})
	if r.GetPoints() > 0 {
		s.Proc.EventsOf(m.GetName())("info", "group.purged", "the recovery points of the retired machine "+current.GetName()+" were deleted")
	}
	return err
}
