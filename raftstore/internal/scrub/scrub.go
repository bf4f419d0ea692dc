package scrub

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// Copies is the part of the node's local copies that checks and repairs stored content.
type Copies interface {
	Scrub(ctx context.Context, bytesPerSecond int64) (replica.ScrubReport, error)
	ScrubLocal(ctx context.Context, q replica.ScheduledScrub) (replica.ScrubReport, error)
	TakeDamage() bool
	Repair(ctx context.Context, g ident.GroupID, v ident.VolumeID, off int64, content []byte) (int64, []replica.Damage, error)
}

// Service checks and repairs stored content. It runs one scrub at a time, and remembers the result
// of the last one.
type Service struct {
	ctx    context.Context // ends with the node
	raft   *consensus.Server
	peers  *port.Peers
	copies Copies
	now    func() time.Time
	log    *slog.Logger

	slot     slot
	schedule *schedule
}

// New returns a Service that keeps its schedule and its last result in the file at path. every is
// the interval between scheduled scrubs; 0 turns them off.
func New(ctx context.Context, raft *consensus.Server, peers *port.Peers, copies Copies, path string, every time.Duration,
	now func() time.Time, log *slog.Logger,
) *Service {
	return &Service{
		ctx:      ctx,
		raft:     raft,
		peers:    peers,
		copies:   copies,
		now:      now,
		log:      log,
		schedule: openSchedule(path, every, now, log),
	}
}

// Scrub implements rpc.PointsServer.
func (s *Service) Scrub(ctx context.Context, r *rpc.ScrubRequest) (*rpc.ScrubReply, error) {
	if r.GetBytesPerSecond() > math.MaxInt64 {
		return nil, fmt.Errorf("%w: %d bytes per second", rpc.ErrBadRequest, r.GetBytesPerSecond())
	}
	if !s.slot.acquire(ctx) {
		return nil, fmt.Errorf("%w: node %s is already scrubbing; wait until that scrub has ended", rpc.ErrInUse, s.raft.Name())
	}
	defer s.slot.release()
	if !r.GetEverywhere() || port.Forwarded(ctx) {
		return &rpc.ScrubReply{Nodes: []*rpc.NodeScrub{s.scrub(ctx, int64(r.GetBytesPerSecond()))}}, nil
	}
	return s.ofAllNodes(ctx, func(node meta.Node) *rpc.NodeScrub { return s.scrubNode(ctx, node, r) })
}

// ofAllNodes calls of for all nodes concurrently, and collects the results.
func (s *Service) ofAllNodes(ctx context.Context, of func(meta.Node) *rpc.NodeScrub) (*rpc.ScrubReply, error) {
	nodes := s.raft.Nodes()
	out := make([]*rpc.NodeScrub, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		wg.Go(func() { out[i] = of(node) })
	}
	wg.Wait()
	return &rpc.ScrubReply{Nodes: out}, ctx.Err()
}

// Scrubbed implements rpc.PointsServer.
func (s *Service) Scrubbed(ctx context.Context, r *rpc.ScrubbedRequest) (*rpc.ScrubReply, error) {
	if !r.GetEverywhere() || port.Forwarded(ctx) {
		return &rpc.ScrubReply{Nodes: []*rpc.NodeScrub{s.lastScrub()}}, nil
	}

	return s.ofAllNodes(ctx, func(node meta.Node) *rpc.NodeScrub {
		if node.ID == s.raft.ID() {
			return s.lastScrub()
		}
		reply, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.ScrubReply, error) {
			return rpc.NewPointsClient(cc).Scrubbed(ctx, &rpc.ScrubbedRequest{})
		})
		return singleResult(node, reply, err)
	})
}

// lastScrub returns the result of this node's last scrub.
func (s *Service) lastScrub() *rpc.NodeScrub {
	if last := s.schedule.last(); last != nil {
		return last
	}
	return &rpc.NodeScrub{Node: s.raft.Name()}
}

// singleResult returns a node's own result from its reply, or a result that holds the error of the
// call.
func singleResult(node meta.Node, reply *rpc.ScrubReply, err error) *rpc.NodeScrub {
	if err == nil && len(reply.GetNodes()) == 1 {
		return reply.GetNodes()[0]
	}
	return &rpc.NodeScrub{Node: node.Name, Error: fmt.Sprintf("cannot be asked: %v", err)}
}

// scrubNode scrubs one node of the cluster. If the node is unreachable, the result holds the error.
func (s *Service) scrubNode(ctx context.Context, node meta.Node, r *rpc.ScrubRequest) *rpc.NodeScrub {
	if node.ID == s.raft.ID() {
		return s.scrub(ctx, int64(r.GetBytesPerSecond()))
	}
	reply, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.ScrubReply, error) {
		return rpc.NewPointsClient(cc).Scrub(ctx, &rpc.ScrubRequest{BytesPerSecond: r.GetBytesPerSecond()})
	})
	return singleResult(node, reply, err)
}

// catchUpWait is how long a requested scrub waits for the node to catch up. Until then, the node
// does not know its standby disks and the bucket's objects.
const catchUpWait = 10 * time.Second

// scrub scrubs this node and records the result.
func (s *Service) scrub(ctx context.Context, bytesPerSecond int64) *rpc.NodeScrub {
	for end := time.Now().Add(catchUpWait); !s.raft.CaughtUp() && time.Now().Before(end) && ctx.Err() == nil; {
		time.Sleep(checkIntervalMin)
	}
	rep, err := s.copies.Scrub(ctx, bytesPerSecond)
	return s.finish(ctx, rep, err)
}

// finish converts the report of a local scrub and records it. A canceled scrub is not recorded, so
// a scrub that was due stays due.
func (s *Service) finish(ctx context.Context, rep replica.ScrubReport, err error) *rpc.NodeScrub {
	out := &rpc.NodeScrub{
		Node:          s.raft.Name(),
		Packs:         uint64(rep.Packs),
		Bytes:         uint64(rep.Bytes),
		Omitted:       uint64(rep.Omitted),
		Repaired:      uint64(rep.Repaired),
		Ended:         s.now().UnixNano(),
		DisksRepaired: uint64(rep.DisksRepaired),
		DisksFailed:   uint32(rep.DisksFailed),
	}

	out.JournalDamaged = uint64(rep.JournalDamaged)
	if err != nil {
		out.Error = err.Error()
	} else if n := len(rep.Locked); n > 0 {
		out.Error = fmt.Sprintf("%d packs or frames are encrypted with keys that are missing, and were not checked: %v", n, rep.Locked[0])
	}

	for _, d := range rep.Damages {
		m := s.fromDamage(d)
		out.Damages = append(out.Damages, m)
		s.log.Error("scrub: stored content is damaged", "volume", m.VolumeName, "offset", d.Off, "length", d.Len, "points", len(d.Points), "err", d.Err)
	}

	if ctx.Err() == nil {
		s.schedule.record(out)
	}
	return out
}

func (s *Service) fromDamage(d replica.Damage) *rpc.Damage {
	m := &rpc.Damage{
		Group:      d.Group.UUID[:],
		Volume:     d.Volume.UUID[:],
		VolumeName: s.volumeName(d),
		Offset:     d.Off,
		Length:     d.Len,
		Error:      d.Err.Error(),
	}

	for _, p := range d.Points {
		m.Ends = append(m.Ends, uint64(p.End))
	}

	return m
}

// volumeName returns the name that the volume had at the newest of the points.
func (s *Service) volumeName(d replica.Damage) string {
	if len(d.Points) == 0 {
		return ""
	}
	e, err := consensus.Try(s.raft, func(st *meta.State) (meta.Entry, error) { return st.Find(d.Points[len(d.Points)-1]) })
	if err != nil {
		return ""
	}
	return nameAt(e, d.Volume)
}

func nameAt(e meta.Entry, id ident.VolumeID) string {
	c, err := e.Commit()
	if err != nil {
		return ""
	}
	for _, v := range c.Volumes {
		if v.Volume == id {
			return v.Name
		}
	}
	return ""
}

// RunSchedule scrubs the content on this node's own disk whenever that is due, and soon after a
// read has found damage. It returns when the node closes, or at once if scheduled scrubs are off.
func (s *Service) RunSchedule() {
	look := min(max(s.schedule.every/4, checkIntervalMin), checkIntervalMax)
	for s.schedule.every > 0 && backoff.Sleep(s.ctx, look) == nil {
		if s.copies.TakeDamage() {
			s.schedule.hasten()
		}

		ctx, yield := context.WithCancel(s.ctx)
		if !s.raft.CaughtUp() || !s.schedule.isDue() || !s.slot.acquireScheduled(yield) {
			yield()
			continue
		}

		rep, err := s.copies.ScrubLocal(ctx, s.schedule.resume())
		if ctx.Err() != nil {
			s.schedule.save()
		}

		r := s.finish(ctx, rep, err)
		s.slot.release()
		if ctx.Err() == nil {
			s.log.Info("scrubbed by schedule", "packs", r.GetPacks(), "bytes", r.GetBytes(), "damages", len(r.GetDamages()),
				"repaired", r.GetRepaired(), "err", r.GetError())
		}

		yield()
	}
}

// Overdue says why the last scheduled scrub has failed, or why the present one has taken longer
// than the period of the schedule. It returns "" if neither is the case.
func (s *Service) Overdue() string { return s.schedule.overdue(s.raft.CaughtUp()) }

// Mend implements rpc.PointsServer.
func (s *Service) Mend(ctx context.Context, r *rpc.MendRequest) (*rpc.MendReply, error) {
	g, err := rpc.ToUUID(r.GetGroup())
	if err != nil {
		return nil, fmt.Errorf("group: %w", err)
	}

	v, err := rpc.ToUUID(r.GetVolume())
	if err != nil {
		return nil, fmt.Errorf("volume: %w", err)
	}

	group := ident.GroupID{UUID: g}
	if err := s.checkOwner(ctx, group); err != nil {
		return nil, err
	}

	if r.GetNode() != s.raft.Name() {
		if port.Forwarded(ctx) {
			return nil, fmt.Errorf("%w: this is node %s, not %s", rpc.ErrUnknown, s.raft.Name(), r.GetNode())
		}
		node, err := s.raft.Node(r.GetNode())
		if err != nil {
			return nil, err
		}
		return port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.MendReply, error) {
			return rpc.NewPointsClient(cc).Mend(ctx, r)
		})
	}

	n, left, err := s.copies.Repair(ctx, group, ident.VolumeID{UUID: v}, r.GetOffset(), r.GetData())
	if err != nil {
		return nil, err
	}
	if n > 0 {
		s.log.Warn("stored content was damaged and is repaired from the gateway", "group", group, "volume", v, "offset", r.GetOffset(), "bytes", n)
	}

	out := &rpc.MendReply{Mended: n}
	for _, d := range left {
		out.Damages = append(out.Damages, s.fromDamage(d))
	}

	if n > 0 {
		s.schedule.repaired(r, out.Damages)
	}
	return out, nil
}

// checkOwner admits only the gateway that owns the group, or a node that forwards the call after
// making this check.
func (s *Service) checkOwner(ctx context.Context, id ident.GroupID) error {
	who := port.Caller(ctx)
	if who.Role == rights.Node && port.Forwarded(ctx) {
		return nil
	}

	g, err := consensus.Try(s.raft, func(st *meta.State) (meta.Group, error) { return st.Group(id) })
	if err != nil {
		return err
	}
	if who.Role != rights.Gateway || who.Name != g.GatewayName {
		return fmt.Errorf("%w: group %s belongs to gateway %s, but the caller is %s %s", rpc.ErrBadRequest, id, g.GatewayName, who.Role, who.Name)
	}
	return nil
}
