package assembly

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// askTimeout is how long the leader waits for a node's answer about its journal.
const askTimeout = 3 * time.Second

// stepMax is the longest step of a JournalActivityRequest.
const stepMax = 24 * time.Hour

// searchesMax limits how often one call searches again because a node has found its journal
// damaged.
const searchesMax = 16

// Selections keeps the points that a time has selected from retention for a moment.
type Selections interface {
	// Add returns when no deletion of the point is in progress. The point may already be gone.
	Add(group ident.GroupID, number uint64)
	// During calls remove with a function that reports whether a point is selected. Add waits for it.
	During(group ident.GroupID, remove func(selected func(number uint64) bool) error) error
}

// Service implements rpc.JournalServer.
type Service struct {
	rpc.UnsafeJournalServer

	raft       *consensus.Server
	peers      *port.Peers
	levels     *members.Levels
	local      local
	selections Selections
	now        func() time.Time

	inserting sync.Mutex // held from displacing an assembled point until the new one has its place
	probes    probes
}

// New returns a new Service.
func New(raft *consensus.Server, peers *port.Peers, levels *members.Levels, journals store.Journals, selections Selections,
	now func() time.Time) *Service {
	return &Service{raft: raft, peers: peers, levels: levels, local: local{journals}, selections: selections, now: now}
}

// method is a call of the service, both as this node answers it and as another node is asked.
type method[Req, Rep any] struct {
	here  func(context.Context, Req) (Rep, error)
	there func(rpc.JournalClient, context.Context, Req, ...grpc.CallOption) (Rep, error)
}

// ask makes the call at one node.
func (m method[Req, Rep]) ask(ctx context.Context, s *Service, node meta.Node, r Req) (Rep, error) {
	if node.ID == s.raft.ID() {
		return m.here(ctx, r)
	}
	return port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (Rep, error) {
		return m.there(rpc.NewJournalClient(cc), ctx, r)
	})
}

// askAll makes the call at all nodes at once. The reply of a node that has not answered is nil,
// because the others have the journal too.
func (m method[Req, Rep]) askAll(ctx context.Context, s *Service, nodes []meta.Node, r Req) ([]Rep, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	replies, errs := make([]Rep, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() {
			reply, err := m.ask(ctx, s, node, r)
			if errs[i] = err; err == nil {
				replies[i] = reply
			}
		})
	}

	asking.Wait()
	if len(nodes) > 0 && !slices.Contains(errs, nil) {
		return nil, fmt.Errorf("%w: no node that stores the group has answered about its journal: %s", rpc.ErrNoQuorum, errors.Join(errs...).Error())
	}
	return replies, nil
}

// nodesOf returns the nodes that store a group. Only the leader may call it.
func (s *Service) nodesOf(ctx context.Context, id []byte) (group ident.GroupID, nodes []meta.Node, err error) {
	if group, err = rpc.ToGroup(id); err != nil {
		return group, nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return group, nil, err
	}
	s.raft.Read(func(st *meta.State) {
		_, err = st.Group(group)
		nodes = slices.DeleteFunc(st.Members.All(), func(n meta.Node) bool { return !st.Follows(n.Name, group) })
	})
	return group, nodes, err
}

// offer is a point that a node can assemble.
type offer struct {
	node   meta.Node
	point  *rpc.JournalPoint // nil if there is no offer
	sequel *rpc.Sequel       // of point, or else of the caller's stored point
}

// beats reports whether o is better than another offer: it has a later point, has begun the same
// one, or needs less time for it.
func (o offer) beats(other offer) bool {
	a, b := o.point, other.point
	switch {
	case a.GetNumber() != b.GetNumber():
		return a.GetNumber() > b.GetNumber()
	case a.GetAssembling() != b.GetAssembling():
		return a.GetAssembling()
	}
	return a.GetEstimateMs() < b.GetEstimateMs()
}

// search returns the best offer of the nodes. A node may have missed a deletion, so a point counts
// as deleted if any node says so.
func (s *Service) search(ctx context.Context, nodes []meta.Node, r *rpc.JournalRequest) (offer, error) {
	find := method[*rpc.JournalRequest, *rpc.FindInJournalReply]{s.local.find, rpc.JournalClient.FindInJournal}
	q := &rpc.JournalRequest{Group: r.GetGroup(), Time: r.GetTime(), Above: r.GetAbove()}
	for {
		replies, err := find.askAll(ctx, s, nodes, q)
		if err != nil {
			return offer{}, err
		}

		var best offer
		var deleted []uint64
		for i, reply := range replies {
			deleted = append(deleted, reply.GetDeleted()...)
			if o := (offer{node: nodes[i], point: reply.GetPoint()}); o.beats(best) {
				best = o
			}
		}

		if best.point == nil || !slices.Contains(deleted, best.point.GetNumber()) {
			best.sequel = mergeSequels(max(best.point.GetNumber(), r.GetAbove()), replies)
			return best, nil
		}

		q.Exclude = slices.Compact(slices.Sorted(slices.Values(append(deleted, q.Exclude...))))
	}
}

// mergeSequels combines what the nodes know about the time after the point with the given number.
func mergeSequels(number uint64, replies []*rpc.FindInJournalReply) *rpc.Sequel {
	earlier := func(a, b int64) int64 { return cmp.Or(min(a, b), a, b) } // 0 is unknown
	merged := &rpc.Sequel{Number: number}
	for _, reply := range replies {
		if known := reply.GetSequel(); known.GetNumber() == number {
			merged.UnchangedUntil = max(merged.UnchangedUntil, known.GetUnchangedUntil())
			merged.ChangedBy = earlier(merged.ChangedBy, known.GetChangedBy())
			merged.Next = earlier(merged.Next, known.GetNext())
		}
	}
	return merged
}

// FindInJournal implements rpc.JournalServer.
func (s *Service) FindInJournal(ctx context.Context, r *rpc.JournalRequest) (*rpc.FindInJournalReply, error) {
	if port.Forwarded(ctx) {
		return s.local.find(ctx, r)
	}

	group, nodes, err := s.nodesOf(ctx, r.GetGroup())
	if err != nil {
		return nil, err
	}

	s.probes.use(probeKey{group, r.GetAbove()}, r.GetSearch())
	if err := s.selectStored(group, r.GetAbove()); err != nil {
		return nil, err
	}

	best, err := s.search(ctx, nodes, r)
	if p := best.point; p != nil && p.GetGatewayTime() == 0 { // an estimate, if the node has not read the commit
		s.raft.Read(func(st *meta.State) { p.GatewayTime = st.PointsOf(group).GatewayTime(p.GetNumber(), p.GetTime()) })
	}

	reply := &rpc.FindInJournalReply{Point: best.point, Sequel: best.sequel, Clock: s.now().UnixNano()}
	if unusable := s.levels.CheckJournal(); unusable != nil {
		reply.Unusable = unusable.Error()
		return reply, nil
	}
	return reply, err
}

// selectStored keeps the caller's nearest stored point from retention for a moment. It returns
// rpc.ErrUnknown if the point is already gone. The number 0 means that the caller has no such
// point.
func (s *Service) selectStored(group ident.GroupID, number uint64) error {
	if number == 0 {
		return nil
	}

	s.selections.Add(group, number)
	if !s.isKept(group, number) {
		return fmt.Errorf("%w: point number %d has just been deleted", rpc.ErrUnknown, number)
	}
	return nil
}

func (s *Service) isKept(group ident.GroupID, number uint64) (kept bool) {
	s.raft.Read(func(st *meta.State) {
		st.PointsOf(group).Descend(number+1, func(e meta.Entry) bool {
			kept = e.Number == number
			return false
		})
	})
	return kept
}

// AssemblePoint implements rpc.JournalServer.
func (s *Service) AssemblePoint(ctx context.Context, r *rpc.JournalRequest) (*rpc.AssemblePointReply, error) {
	if port.Forwarded(ctx) {
		return s.local.assemble(ctx, r)
	}

	group, nodes, err := s.nodesOf(ctx, r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.levels.CheckJournal(); err != nil {
		return nil, err
	}

	assemble := method[*rpc.JournalRequest, *rpc.AssemblePointReply]{s.local.assemble, rpc.JournalClient.AssemblePoint}
	for range searchesMax {
		best, err := s.search(ctx, nodes, r)
		if err != nil || best.point == nil {
			return &rpc.AssemblePointReply{}, err
		}
		if _, err := s.displaced(group, func(uint64) bool { return false }); err != nil {
			return nil, err
		}

		reply, err := assemble.ask(ctx, s, best.node, &rpc.JournalRequest{Group: r.GetGroup(), Number: best.point.GetNumber()})
		switch {
		case err != nil:
			return nil, fmt.Errorf("node %s cannot assemble the point: %w", best.node.Name, err)
		case reply.GetPoint() == nil:
			continue
		}

		reply.Point = best.point
		if len(reply.GetCommit()) == 0 {
			return reply, nil
		}
		return s.insert(ctx, group, reply, r.GetSearch())
	}

	return nil, fmt.Errorf("%w: the journal is damaged in many places; try again, or choose a stored point", rpc.ErrDamaged)
}

// insert adds the point that a node has assembled to the State.
func (s *Service) insert(ctx context.Context, group ident.GroupID, done *rpc.AssemblePointReply, search []byte) (*rpc.AssemblePointReply, error) {
	if err := s.levels.EnableJournal(); err != nil {
		return nil, err
	}

	s.inserting.Lock()
	defer s.inserting.Unlock()

	if err := s.displace(group); err != nil {
		return nil, err
	}

	// A probe is recorded before anybody can select it.
	key := probeKey{group, done.GetPoint().GetNumber()}
	if len(search) > 0 && !s.isKept(group, key.number) {
		s.probes.enter(s.raft.CurrentTerm(), s.now())
		s.probes.add(key, search, s.now())
	} else {
		s.probes.use(key, search)
	}

	result, err := s.raft.Propose(&meta.InsertPoint{
		Group:      group,
		Number:     done.GetPoint().GetNumber(),
		Time:       done.GetPoint().GetTime(),
		Now:        s.now().UnixNano(),
		Data:       done.GetCommit(),
		HasMachine: done.Machine != nil,
		Machine:    string(done.GetMachine()),
	})
	if err != nil {
		return nil, err
	}

	s.selections.Add(group, result.Point.Number)
	info, err := convert.FromEntry(result.Point)
	if err != nil {
		return nil, err
	}

	info.Verified = true
	return &rpc.AssemblePointReply{Point: done.GetPoint(), Assembled: info, Changed: !result.Repeat}, nil
}

// displaced returns the assembled points that must give way to a new one.
func (s *Service) displaced(group ident.GroupID, selected func(number uint64) bool) ([]uint64, error) {
	return consensus.Try(s.raft, func(st *meta.State) ([]uint64, error) { return st.Displaced(group, selected) })
}

// displace deletes those points as retention does, so that they can be assembled again.
func (s *Service) displace(group ident.GroupID) error {
	return s.selections.During(group, func(selected func(uint64) bool) error {
		numbers, err := s.displaced(group, selected)
		if err != nil || len(numbers) == 0 {
			return err
		}
		_, err = s.raft.Propose(&meta.Prune{Groups: []meta.PruneGroup{{Group: group, Delete: numbers}}})
		return err
	})
}

// JournalActivity implements rpc.JournalServer. For each step, it takes the answer of the node that
// knows the most about it.
func (s *Service) JournalActivity(ctx context.Context, r *rpc.JournalActivityRequest) (*rpc.JournalActivityReply, error) {
	step := time.Duration(r.GetStep())
	validStep := step >= time.Second && step <= stepMax
	validStart := r.GetFrom() >= 0 && r.GetFrom() < 1<<62
	if !validStep || !validStart || r.GetSteps() > rpc.JournalStepsMax {
		return nil, fmt.Errorf("%w: %d steps of %v; want at most %d steps of a second to a day", rpc.ErrBadRequest, r.GetSteps(), step, rpc.JournalStepsMax)
	}
	if port.Forwarded(ctx) {
		return s.local.activity(ctx, r)
	}

	_, nodes, err := s.nodesOf(ctx, r.GetGroup())
	if err != nil {
		return nil, err
	}

	activity := method[*rpc.JournalActivityRequest, *rpc.JournalActivityReply]{s.local.activity, rpc.JournalClient.JournalActivity}
	replies, err := activity.askAll(ctx, s, nodes, r)
	if err != nil {
		return nil, err
	}

	out := &rpc.JournalActivityReply{}
	for i := range int(r.GetSteps()) {
		merged := &rpc.JournalStep{}
		for _, reply := range replies {
			if i >= len(reply.GetSteps()) {
				continue
			}
			known := reply.GetSteps()[i]
			merged.Covered = merged.Covered || known.GetCovered()
			if sum(known.GetClassBytes()) > sum(merged.ClassBytes) {
				merged.ClassBytes = known.GetClassBytes()
			}
		}

		out.Steps = append(out.Steps, merged)
	}

	return out, nil
}

func sum(values []uint64) (total uint64) {
	for _, v := range values {
		total += v
	}
	return total
}
