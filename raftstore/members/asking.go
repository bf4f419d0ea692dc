package members

import (
	"context"
	"errors"
	"slices"
	"sync"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// Collect requests a report from every member, and records which members are unreachable.
func (h *Reports) Collect(ctx context.Context) {
	nodes := h.raft.Nodes()
	var mu sync.Mutex
	var wg sync.WaitGroup
	got := make(map[string]Report, len(nodes))
	addrs := make(map[string]bool, len(nodes))
	for _, node := range nodes {
		addrs[node.Address] = true
		wg.Add(1)

		go func() {
			defer wg.Done()
			r, err := h.reportOf(ctx, node, ident.GroupID{})
			if err != nil {
				h.log.Debug("report", "of", node.Name, "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			got[node.ID] = readReport(r)
		}()
	}

	wg.Wait()
	h.Replace(got, nodes)
	h.recordAnswers(nodes, func(id string) bool { _, ok := got[id]; return ok }, h.clock())
	h.peers.CloseExcept(addrs)
}

// collectIfMissing calls Collect if any member has not yet reported to this leader. Members that do
// not respond remain unknown.
func (h *Reports) collectIfMissing(ctx context.Context) {
	unknown := slices.ContainsFunc(h.raft.Nodes(), func(node meta.Node) bool {
		_, known := h.LevelOf(node.ID)
		return !known
	})
	if unknown {
		h.Collect(ctx)
	}
}

// reportOf returns the report of a node, which may be this one. The two nodes also exchange their
// latest contacts with gateways.
func (h *Reports) reportOf(ctx context.Context, node meta.Node, only ident.GroupID) (*peer.ReportReply, error) {
	if node.ID == h.raft.ID() {
		return h.report(only), nil
	}

	request := &peer.ReportRequest{Calls: FromCalls(h.contacts.Calls())}
	if !only.IsZero() {
		request.Only = only.UUID[:]
	}

	ctx, cancel := context.WithTimeout(ctx, port.PeerStatusTimeout)
	defer cancel()
	return port.Call(ctx, h.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*peer.ReportReply, error) {
		r, err := peer.NewPeerClient(cc).Report(ctx, request)
		h.contacts.Merge(ToCalls(r.GetCalls()))
		return r, err
	})
}

// NodeStatus returns the status and the report of each member. The report is nil for an unreachable
// member. If only is not zero, the results may omit the other groups.
func (h *Reports) NodeStatus(ctx context.Context, leader string, only ident.GroupID) ([]*rpc.NodeStatus, []*peer.ReportReply) {
	voters := make(map[string]bool)
	for _, v := range h.raft.Voters() {
		voters[string(v.ID)] = true
	}

	nodes := h.raft.Nodes()
	out := make([]*rpc.NodeStatus, len(nodes))
	reports := make([]*peer.ReportReply, len(nodes))
	var wg sync.WaitGroup
	for i, node := range nodes {
		out[i] = &rpc.NodeStatus{
			Name:    node.Name,
			Id:      node.ID,
			Address: node.Address,
			Voter:   voters[node.ID],
			Leader:  node.Name == leader,
		}

		wg.Add(1)

		go func() {
			defer wg.Done()
			rep, err := h.reportOf(ctx, node, only)
			if leader == "" && errors.Is(err, rpc.ErrRevoked) {
				h.discovery.NoteRemoved(node.Address)
			}

			if err != nil {
				out[i].Error = err.Error()
				return
			}

			reports[i] = rep
			out[i].Reachable, out[i].Packs, out[i].PackBytes = true, rep.GetPacks(), rep.GetPackBytes()
			out[i].DiskBytes, out[i].FreeBytes = rep.GetDiskBytes(), rep.GetFreeBytes()
			out[i].Full, out[i].BucketError, out[i].BucketAdvice = rep.GetFull(), rep.GetBucketError(), rep.GetBucketAdvice()
		}()
	}

	wg.Wait()
	h.raft.Read(func(s *meta.State) { addShortfalls(s, out, reports) })
	return out, reports
}

func readReport(r *peer.ReportReply) Report {
	out := Report{
		verified:    make(map[ident.GroupID]uint64),
		shown:       make(map[ident.GroupID][]uint64),
		gaps:        make(map[ident.GroupID]gaps),
		level:       r.GetLevel(),
		format:      max(r.GetWireFormat(), 1),
		objects:     readObjects(r),
		Stored:      MostStored([]*peer.ReportReply{r}),
		DiskBytes:   r.GetDiskBytes(),
		FreeBytes:   r.GetFreeBytes(),
		PackBytes:   r.GetPackBytes(),
		keepLastSet: r.GetKeepLastSet(),
		Full:        r.GetFull(),
		BucketFails: r.GetBucketError() != "",
		groups:      byGroup(r),
	}

	for _, g := range r.GetGroups() {
		u, err := rpc.ToUUID(g.GetGroup())
		if err != nil {
			continue
		}
		id := ident.GroupID{UUID: u}
		out.verified[id], out.shown[id], out.gaps[id] = g.GetVerified(), g.GetPinned(), g.GetGaps()
	}

	for _, b := range r.GetStrays() {
		if id, err := rpc.ToPackID(b); err == nil && len(out.orphans) < OrphansPerReport {
			out.orphans = append(out.orphans, id)
		}
	}

	return out
}

func readObjects(r *peer.ReportReply) ObjectReport {
	sorted := func(l []uint32) []uint32 {
		l = slices.Clone(l[:min(len(l), ObjectsPerReport)])
		slices.Sort(l)
		return l
	}
	return ObjectReport{sorted(r.GetDeadObjects()), sorted(r.GetConfirmedObjects()), sorted(r.GetNeededObjects())}
}

// MostStored returns the size of each group on the node that stores the most of it.
func MostStored(reports []*peer.ReportReply) map[ident.GroupID]uint64 {
	stored := make(map[ident.GroupID]uint64)
	for _, r := range reports {
		for _, g := range r.GetGroups() {
			if id, err := rpc.ToUUID(g.GetGroup()); err == nil {
				group := ident.GroupID{UUID: id}
				stored[group] = max(stored[group], g.GetHeld())
			}
		}
	}
	return stored
}
