package standby

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/watch"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Copies is the part of the node's local copies that writes to standby disks.
type Copies interface {
	DisksExcept(skip map[ident.UUID]bool) []replica.DiskStatus
	WaitApplied(ctx context.Context, p ident.Point, disks ...ident.UUID) error
	VerifyDisk(ctx context.Context, id ident.UUID) (replica.VerifyReport, error)
	VerifyUnlessKnown(ctx context.Context, id ident.UUID) (r replica.VerifyReport, known bool, err error)
	RepairDisk(ctx context.Context, id ident.UUID) (disk.Repair, error)
}

// DiskService answers calls about standby disks. The State lists the disks, but only the node of a
// disk knows its status.
type DiskService struct {
	levels *members.Levels
	raft   *consensus.Server
	peers  *port.Peers
	copies Copies
	places Places
	log    *slog.Logger

	editions watch.Versions[*rpc.DiskStatus]
	recent   watch.Recent[diskReports]
}

// diskReports holds what the nodes have reported about their disks.
type diskReports struct {
	own    map[ident.UUID]replica.DiskStatus
	remote map[string]nodeDisks
}

// New returns a new DiskService.
func New(raft *consensus.Server, levels *members.Levels, peers *port.Peers, copies Copies, places Places, log *slog.Logger) *DiskService {
	return &DiskService{raft: raft, levels: levels, peers: peers, copies: copies, places: places, log: log}
}

// AddDisk implements rpc.ProviderServer.
func (s *DiskService) AddDisk(ctx context.Context, r *rpc.AddDiskRequest) (*rpc.AddDiskReply, error) {
	d, err := toDisk(r.GetDisk())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if d.ID.IsZero() {
		d.ID = ident.NewUUID()
	}
	if d.Node == "" {
		d.Node = s.raft.Name()
	}
	if err := errors.Join(convert.DiskSpec(d).Valid(), disk.CheckName(d.Place)); err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrBadRequest, err)
	}

	_, err = s.raft.Propose(&meta.AddDisk{Disk: d})
	return &rpc.AddDiskReply{Disk: fromDisk(d)}, err
}

// Disks implements rpc.ProviderServer. It takes the list of disks from the State and asks their
// nodes for their status. A forwarded call returns only this node's disks. While there is no
// leader, it uses the list that this node knows.
func (s *DiskService) Disks(ctx context.Context, r *rpc.DisksRequest) (*rpc.DisksReply, error) {
	if r.GetCandidates() {
		return s.candidates(ctx, r.GetForGateway()), nil
	}
	if r.GetInspect() != nil {
		return s.inspect(ctx, r)
	}

	var group ident.GroupID
	if len(r.GetGroup()) > 0 {
		var err error
		if group, err = rpc.ToGroup(r.GetGroup()); err != nil {
			return nil, err
		}
	}

	if !port.Forwarded(ctx) {
		if err := s.raft.AwaitReplay(ctx); err != nil {
			return nil, err
		}

		var elsewhere *rpc.NotLeader
		if err := s.raft.Consistent(ctx); err != nil && (!errors.As(err, &elsewhere) || elsewhere.Address != "") {
			return nil, err
		}
	}

	var disks []meta.Disk
	others := make(map[string]bool)
	for _, d := range consensus.View(s.raft, func(st *meta.State) []meta.Disk { return st.Disks.All() }) {
		if !group.IsZero() && d.Group != group || port.Forwarded(ctx) && d.Node != s.raft.Name() {
			continue
		}
		disks = append(disks, d)
		if d.Node != s.raft.Name() {
			others[d.Node] = true
		}
	}

	var known diskReports
	ask := func() (diskReports, bool) { return s.askNodes(ctx, others, group), ctx.Err() == nil }
	if r.GetWatch() && group.IsZero() && !port.Forwarded(ctx) {
		known = s.recent.Get(time.Now(), len(disks), ask)
	} else {
		known, _ = ask()
	}

	reply := &rpc.DisksReply{}
	if port.Forwarded(ctx) {
		reply.Disks = s.detachingDisks(disks, known.own)
	}

	for _, d := range disks {
		if d.Node == s.raft.Name() {
			reply.Disks = append(reply.Disks, diskStatus(d, known.own))
		} else {
			reply.Disks = append(reply.Disks, known.remote[d.Node].status(d))
		}
	}

	if r.GetWatch() {
		s.keepChanged(port.Caller(ctx).Key.Subject, r.GetSince(), reply)
	}
	return reply, nil
}

// ownDisks probes this node's disks of a group, and those that it is detaching. A zero group stands
// for all. The State decides to which group a disk belongs, because its node learns of a move later.
func (s *DiskService) ownDisks(group ident.GroupID) []replica.DiskStatus {
	if group.IsZero() {
		return s.copies.DisksExcept(nil)
	}

	foreign := make(map[ident.UUID]bool)
	for _, d := range consensus.View(s.raft, func(st *meta.State) []meta.Disk { return st.Disks.All() }) {
		foreign[d.ID] = d.Group != group
	}
	return s.copies.DisksExcept(foreign)
}

// askNodes returns the status of the group's disks at this node and at the others. A zero group
// stands for all.
func (s *DiskService) askNodes(ctx context.Context, others map[string]bool, group ident.GroupID) diskReports {
	own := make(map[ident.UUID]replica.DiskStatus)
	for _, d := range s.ownDisks(group) {
		own[d.Spec.ID] = d
	}
	return diskReports{own, s.remoteDisks(ctx, others, group)}
}

// keepChanged removes the disks from a reply that have not changed since the caller's last edition.
func (s *DiskService) keepChanged(who meta.Subject, since uint64, r *rpc.DisksReply) {
	if who.Role == rights.Gateway { // an edition holds only what its caller may see
		s.raft.Read(func(st *meta.State) { rights.FilterReply(st, who, r) })
	}
	r.Disks, r.Edition, r.Changes = s.editions.Next(who, since, r.Disks, func(d *rpc.DiskStatus) ([]byte, proto.Message) {
		return d.GetDisk().GetId(), d
	})
}

func diskStatus(d meta.Disk, own map[ident.UUID]replica.DiskStatus) *rpc.DiskStatus {
	m := &rpc.DiskStatus{Disk: fromDisk(d), State: string(disk.Fresh)}
	if st, ok := own[d.ID]; ok {
		m.State, m.Point = string(st.State), rpc.FromPoint(st.Point)
		m.Conflicts, m.AppliedBytes = convert.FromExtents(st.Conflicts), uint64(max(0, st.AppliedBytes))
		m.ChangeBytes, m.ChangedBytes = uint64(max(0, st.ChangeBytes)), uint64(max(0, st.ChangedBytes))
		m.LastChangeMs, m.Doubted = uint64(st.LastChange.Milliseconds()), st.Doubted
		m.Opened, m.Lost = st.Opened, convert.FromExtents(st.Lost)

		if !st.Compared.IsZero() {
			m.ComparedTime = st.Compared.UnixNano()
		}

		if st.Err != nil {
			m.Error = st.Err.Error()
			m.PlaceRefused = errors.Is(st.Err, disk.ErrPlace)
		}
	}

	return m
}

// errNoMember says that the node of a disk has left the cluster.
var errNoMember = errors.New("not a member")

// nodeDisks holds a node's report on its disks, or the error of asking for it.
type nodeDisks struct {
	disks map[ident.UUID]*rpc.DiskStatus
	err   error
}

// status returns the status of a disk. A disk that its node does not know yet is fresh, and one
// whose node does not answer is failed.
func (n nodeDisks) status(d meta.Disk) *rpc.DiskStatus {
	if errors.Is(n.err, errNoMember) {
		n.err = fmt.Errorf("its node %s was removed; %s", d.Node,
			shell.Steps(shell.Step("to detach the disk, run", "weir disk detach "+shell.Word(d.ID.String())), "then add a disk at another node"))
	}
	if n.err != nil {
		return &rpc.DiskStatus{Disk: fromDisk(d), State: string(disk.Failed), Error: n.err.Error()}
	}
	if m := n.disks[d.ID]; m != nil {
		return m
	}
	return &rpc.DiskStatus{Disk: fromDisk(d), State: string(disk.Fresh)}
}

// remoteDisks asks the named nodes for the status of their disks.
func (s *DiskService) remoteDisks(ctx context.Context, names map[string]bool, group ident.GroupID) map[string]nodeDisks {
	var mu sync.Mutex
	var wg sync.WaitGroup
	out := make(map[string]nodeDisks)
	for name := range names {
		wg.Go(func() {
			l, err := s.disksAt(ctx, name, group)
			mu.Lock()
			defer mu.Unlock()
			out[name] = nodeDisks{l, err}
		})
	}

	wg.Wait()
	return out
}

func (s *DiskService) disksAt(ctx context.Context, name string, group ident.GroupID) (map[ident.UUID]*rpc.DiskStatus, error) {
	node, err := s.raft.Node(name)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNoMember, err)
	}

	ctx, cancel := context.WithTimeout(ctx, port.PeerStatusTimeout)
	defer cancel()

	q := &rpc.DisksRequest{}
	if !group.IsZero() {
		q.Group = group.UUID[:]
	}

	r, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.DisksReply, error) {
		return rpc.NewProviderClient(cc).Disks(ctx, q)
	})

	out := make(map[ident.UUID]*rpc.DiskStatus)
	for _, m := range r.GetDisks() {
		id, bad := rpc.ToUUID(m.GetDisk().GetId())
		if bad != nil {
			return nil, fmt.Errorf("disk of node %s: %w", name, bad)
		}
		out[id] = m
	}

	return out, err
}

// VerifyDisk implements rpc.ProviderServer. It is answered by the disk's node.
func (s *DiskService) VerifyDisk(ctx context.Context, r *rpc.VerifyDiskRequest) (*rpc.VerifyDiskReply, error) {
	return atDisk(ctx, s, r.GetId(), func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.VerifyDiskReply, error) {
		return rpc.NewProviderClient(cc).VerifyDisk(ctx, r)
	}, func(ctx context.Context, d meta.Disk) (*rpc.VerifyDiskReply, error) {
		return s.verifyDisk(ctx, d, r.GetUnlessKnown())
	})
}

// atDisk calls own if the disk is on this node, and otherwise forwards the call to the disk's node
// with ask. A forwarded call is not forwarded again.
func atDisk[Rep any](ctx context.Context, s *DiskService, id []byte, ask func(context.Context, grpc.ClientConnInterface) (*Rep, error),
	own func(context.Context, meta.Disk) (*Rep, error)) (*Rep, error) {
	uuid, err := rpc.ToUUID(id)
	if err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}

	d, ok := consensus.Try(s.raft, func(st *meta.State) (meta.Disk, bool) { return st.Disks.Get(uuid) })
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: disk %s", rpc.ErrUnknown, uuid)
	case d.Node == s.raft.Name():
		return own(ctx, d)
	case port.Forwarded(ctx):
		return nil, fmt.Errorf("%w: disk %s is at node %s", rpc.ErrUnknown, uuid, d.Node)
	}

	node, err := s.raft.Node(d.Node)
	if err != nil {
		return nil, err
	}
	return port.Call(ctx, s.peers, node.Address, ask)
}

func (s *DiskService) verifyDisk(ctx context.Context, d meta.Disk, unlessKnown bool) (*rpc.VerifyDiskReply, error) {
	var rep replica.VerifyReport
	var known bool
	var err error
	if unlessKnown {
		rep, known, err = s.copies.VerifyUnlessKnown(ctx, d.ID)
	} else {
		rep, err = s.copies.VerifyDisk(ctx, d.ID)
	}

	if err != nil && !errors.Is(err, replica.ErrMismatch) {
		return nil, err
	}

	m := fromReport(rep)
	m.Known = known
	return m, nil
}

func fromReport(rep replica.VerifyReport) *rpc.VerifyDiskReply {
	want, got := rep.StateWant.Bytes(), rep.StateGot.Bytes()
	return &rpc.VerifyDiskReply{
		Point:         rpc.FromPoint(rep.Point),
		Blocks:        rep.Blocks,
		Differences:   convert.FromExtents(rep.Differences),
		StateHashWant: want[:],
		StateHashGot:  got[:],
	}
}

// RepairDisk implements rpc.PointsServer. It is answered by the disk's node.
func (s *DiskService) RepairDisk(ctx context.Context, r *rpc.VerifyDiskRequest) (*rpc.RepairDiskReply, error) {
	return atDisk(ctx, s, r.GetId(), func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.RepairDiskReply, error) {
		return rpc.NewPointsClient(cc).RepairDisk(ctx, r)
	}, s.repairDisk)
}

func (s *DiskService) repairDisk(ctx context.Context, d meta.Disk) (*rpc.RepairDiskReply, error) {
	rep, err := s.copies.RepairDisk(ctx, d.ID)
	if err != nil {
		return nil, err
	}

	out := &rpc.RepairDiskReply{Found: fromReport(rep.Found), Saved: rep.Saved}
	if rep.After.Blocks > 0 {
		out.After = fromReport(rep.After)
	}
	if n := rep.Found.Differing; n > 0 {
		s.log.Warn("disk was repaired", "disk", d.ID, "place", d.Place, "point", rep.Found.Point, "blocks", n, "saved", rep.Saved)
	}
	return out, nil
}

func fromDisk(d meta.Disk) *rpc.Disk {
	return &rpc.Disk{
		Id:         d.ID[:],
		Group:      d.Group.UUID[:],
		Volume:     d.Volume.UUID[:],
		VolumeName: d.VolumeName,
		Node:       d.Node,
		Kind:       d.Kind,
		Place:      d.Place,
		Policy:     d.Policy,
	}
}

// toDisk decodes a disk. Its ID and node are optional.
func toDisk(m *rpc.Disk) (meta.Disk, error) {
	d := meta.Disk{
		VolumeName: m.GetVolumeName(),
		Node:       m.GetNode(),
		Kind:       m.GetKind(),
		Place:      m.GetPlace(),
		Policy:     m.GetPolicy(),
	}

	for _, s := range []string{d.VolumeName, d.Node, d.Kind, d.Place, d.Policy} {
		if err := meta.CheckText("field of a disk", s); err != nil {
			return d, err
		}
	}

	var err error
	if d.Group, err = rpc.ToGroup(m.GetGroup()); err != nil {
		return d, err
	}
	if d.Volume, err = convert.ToVolume(m.GetVolume()); err != nil {
		return d, err
	}

	if len(m.GetId()) > 0 {
		if d.ID, err = rpc.ToUUID(m.GetId()); err != nil {
			return d, fmt.Errorf("disk: %w", err)
		}
	}

	return d, nil
}
