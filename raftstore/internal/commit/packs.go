package commit

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/errkind"
	"github.com/weirstor/weir/target/stall"
)

const (
	queryTimeout  = 5 * time.Second
	lagTimeout    = 10 * time.Second // how long a follower waits to learn of a session that the leader granted
	packsPerQuery = 1 << 15
	freedKey      = "weir-freed" // trailer of a forwarded PutPack: index of the acknowledgement
	bytesPerPeer  = 64 << 20     // limit of the packs in flight to one replica
)

// PackService replicates wire packs to a quorum of their group's replicas. It tracks the
// acknowledgements and limits the bytes in flight.
type PackService struct {
	ctx     context.Context // ends with the node
	wg      *sync.WaitGroup // the node waits for it
	raft    *consensus.Server
	peers   *port.Peers
	packs   *packs.Store
	deleter *store.PackDeleter
	copies  store.Copies
	reports *members.Reports
	fault   fault.Hook
	log     *slog.Logger

	acks      *ackCache
	limiter   *sendLimiter
	handovers handovers
}

// NewPackService returns a PackService for an open Store. Its transfers run in wg and end with ctx.
func NewPackService(ctx context.Context, wg *sync.WaitGroup, raft *consensus.Server, peers *port.Peers, st *store.Store,
	reports *members.Reports, hook fault.Hook, log *slog.Logger,
) *PackService {
	return &PackService{
		ctx:     ctx,
		wg:      wg,
		raft:    raft,
		peers:   peers,
		fault:   hook,
		log:     log,
		packs:   st.Packs,
		deleter: st.Deleter,
		copies:  st.Copies,
		reports: reports,
		acks:    newAckCache(),
		limiter: newSendLimiter(),
	}
}

// ReplicasFor checks a session term and returns the group's replicas. A lagging node waits until it
// knows the term. A leader that does not know the term was restored to an earlier state, and
// returns rpc.ErrUnknown so that the gateway does not retry forever.
func (s *PackService) ReplicasFor(ctx context.Context, group ident.GroupID, term uint64) (meta.Replicas, error) {
	ctx, cancel := context.WithTimeout(ctx, lagTimeout)
	defer cancel()

	known := consensus.View(s.raft, func(st *meta.State) bool { return !errors.Is(st.CheckTerm(group, term), rpc.ErrUnknown) })
	mayLag := known || s.raft.Consistent(ctx) != nil
	var p meta.Replicas
	err := s.raft.Wait(ctx, func(st *meta.State) (bool, error) {
		err := st.CheckTerm(group, term)
		if errors.Is(err, rpc.ErrUnknown) && mayLag {
			return false, nil
		}
		if err == nil {
			p, err = st.ReplicasOf(group)
		}
		return err == nil, err
	})
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w: node %s knows no session term %d of group %s", rpc.ErrNoQuorum, s.raft.Name(), term, group)
	}
	return p, err
}

// PutPack implements rpc.BulkServer.
func (s *PackService) PutPack(ctx context.Context, r *rpc.PutPackRequest) (*rpc.PutPackReply, error) {
	defer r.Release()

	if r.Forwarded {
		if err := port.RequireNode(ctx); err != nil {
			return nil, err
		}

		began := time.Now()
		freed, err := s.deleter.Put(r.Group, r.ID, r.Data)
		if err == nil {
			err = s.fault(fault.Stored)
		}
		if err != nil {
			return nil, err
		}

		rpc.SetServerTiming(ctx, rpc.ServerTiming{Disk: time.Since(began)})
		return &rpc.PutPackReply{Nodes: []string{s.raft.Name()}},
			grpc.SetTrailer(ctx, metadata.Pairs(freedKey, strconv.FormatUint(freed, 10)))
	}

	p, err := s.ReplicasFor(ctx, r.Group, r.Term)
	if err != nil {
		return nil, err
	}

	check := pack.Open
	if len(p) == 1 && p[0].ID == s.raft.ID() { // storing the pack verifies its content anyway
		check = func(b []byte, _ pack.ID) (pack.Kind, error) { return pack.KindOf(b) }
	}
	if _, err := check(r.Data, r.ID); err != nil {
		return nil, err
	}

	acks, spent, err := s.replicate(ctx, p, r)
	if err != nil {
		return nil, err
	}

	rpc.SetServerTiming(ctx, spent)
	reply := &rpc.PutPackReply{}
	for _, a := range acks {
		i := slices.IndexFunc(p, func(at meta.Node) bool { return at.ID == a.Node })
		reply.Nodes = append(reply.Nodes, p[i].Name)
	}

	return reply, nil
}

type sendResult struct {
	name string // of the replica
	ack  meta.Ack
	disk time.Duration // time that the replica's disk took
	err  error
}

// replicate sends a pack to a group's replicas. When a quorum has it on stable storage, it returns
// their acknowledgements and the time spent. Transfers to the other replicas that have already
// started continue.
func (s *PackService) replicate(ctx context.Context, p meta.Replicas, r *rpc.PutPackRequest) (ackList, rpc.ServerTiming, error) {
	began := time.Now()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan sendResult, len(p))
	for _, to := range p {
		s.wg.Add(1)
		r.Hold() // the transfer may outlive the call
		go func() {
			defer s.wg.Done()
			defer r.Release()
			freed, disk, err := s.send(ctx, to, r)
			if err == nil {
				s.acks.add(r.ID, meta.Ack{Node: to.ID, Freed: freed})
			}
			results <- sendResult{to.Name, meta.Ack{Node: to.ID, Freed: freed}, disk, err}
		}()
	}

	var acks ackList
	var failures []sendResult
	var last time.Duration  // disk time of the replica that answered last
	var have, failed uint64 // sets of replicas
	for range p {
		select {
		case o := <-results:
			if o.err == nil {
				acks, last, have = append(acks, o.ack), o.disk, have|p.Bit(o.ack.Node)
			} else {
				failed |= p.Bit(o.ack.Node)
				failures = append(failures, o)
			}
		case <-ctx.Done():
			return nil, rpc.ServerTiming{}, ctx.Err()
		}

		if p.IsQuorum(have) {
			return acks, splitWait(time.Since(began), last), nil
		}
		if !p.IsQuorum(^failed) {
			break
		}
	}

	return nil, rpc.ServerTiming{}, quorumError(failures)
}

// splitWait divides the time of a transfer between the disk of the slowest replica in the quorum
// and the network.
func splitWait(took, disk time.Duration) rpc.ServerTiming {
	disk = min(disk, took)
	return rpc.ServerTiming{Disk: disk, Quorum: took - disk}
}

// quorumError explains why no quorum was reached. A full replica, an exceeded quota, a stale term
// and a corrupt pack must reach the gateway as such, and not look like unreachable replicas.
func quorumError(failures []sendResult) error {
	var errs []error
	var causes []string
	for _, f := range failures {
		errs = append(errs, fmt.Errorf("%s: %w", f.ack.Node, f.err))
		causes = append(causes, fmt.Sprintf("node %s: %s", f.name, rpc.Cause(f.err)))
	}

	err := errors.Join(errs...)
	for _, kind := range []error{errkind.Full, rpc.ErrQuota, rpc.ErrStaleTerm, pack.ErrCorrupt} {
		if errors.Is(err, kind) {
			return err
		}
	}
	return fmt.Errorf("%w: %s", rpc.ErrNoQuorum, strings.Join(causes, "; "))
}

// send stores a pack on one replica, and returns the time that the replica's disk took. ctx cancels
// it only until the transfer starts. After that, only a stall or closing the node does.
func (s *PackService) send(ctx context.Context, to meta.Node, r *rpc.PutPackRequest) (freed uint64, disk time.Duration, err error) {
	if to.ID == s.raft.ID() {
		began := time.Now()
		freed, err = s.deleter.Put(r.Group, r.ID, r.Data)
		return freed, time.Since(began), err
	}

	release, err := s.limiter.acquire(ctx, to.ID, int64(len(r.Data)))
	if err != nil {
		return 0, 0, err
	}
	defer release()

	var trailer metadata.MD
	transfer := stall.WithListener(s.ctx, func() { stall.Progress(ctx) })
	_, err = port.Call(transfer, s.peers, to.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*rpc.PutPackReply, error) {
		out := new(rpc.PutPackReply)
		return out, cc.Invoke(ctx, rpc.PutPackMethod, r.Forward(), out, grpc.Trailer(&trailer))
	})
	if err != nil {
		return 0, 0, err
	}
	if v := trailer.Get(freedKey); len(v) == 1 {
		freed, err = strconv.ParseUint(v[0], 10, 64)
	}
	return freed, rpc.ServerTimingOf(trailer).Disk, err
}

// FetchPack implements rpc.BulkServer. It returns a wire pack that is stored on this node.
func (s *PackService) FetchPack(ctx context.Context, r *rpc.FetchPackRequest) (*rpc.PackData, error) {
	if err := port.RequireNode(ctx); err != nil {
		return nil, err
	}

	id, err := rpc.ToPackID(r.GetId())
	if err != nil {
		return nil, err
	}

	b, err := s.packs.Get(id)
	if err != nil {
		return nil, err
	}
	return &rpc.PackData{Data: b}, nil
}

// Has implements peer.PeerServer.
func (s *PackService) Has(ctx context.Context, r *peer.HasRequest) (*peer.HasReply, error) {
	if len(r.GetPacks()) > packsPerQuery {
		return nil, fmt.Errorf("%w: %d packs asked for at once, at most %d", rpc.ErrBadRequest, len(r.GetPacks()), packsPerQuery)
	}

	ids := make([]pack.ID, len(r.GetPacks()))
	for i, b := range r.GetPacks() {
		id, err := rpc.ToPackID(b)
		if err != nil {
			return nil, err
		}
		ids[i] = id
	}

	if r.GetPackBytes() > 0 && len(ids) > 0 {
		group, err := rpc.ToGroup(r.GetGroup())
		if err != nil {
			return nil, err
		}
		if err := s.deleter.CheckSpace(group, pack.Ref{ID: ids[0], Size: r.GetPackBytes()}); err != nil {
			return nil, err
		}
	}

	have, freed, err := s.deleter.Has(ctx, ids, r.GetFreed())
	return &peer.HasReply{Have: have, Freed: freed}, err
}

// queryReplicas asks the replicas for the packs that are missing in t, and records their answers in
// t. It returns as soon as every pack is on a quorum, or all nodes have answered or failed.
func (s *PackService) queryReplicas(ctx context.Context, refs []pack.Ref, t *meta.Tally) {
	type answer struct {
		node  meta.Node
		have  []bool
		freed uint64
		err   error
	}

	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()

	want := t.Missing()
	answers := make(chan answer, len(t.Replicas))
	for _, node := range t.Replicas {
		s.wg.Add(1)
		go func() {
			defer s.wg.Done()
			have, freed, err := s.queryNode(ctx, node, refs, want, t.Floor())
			answers <- answer{node, have, freed, err}
		}()
	}

	for range t.Replicas {
		a := <-answers
		if a.err != nil {
			s.log.Debug("asking for packs", "at", a.node.Name, "err", a.err)
			continue
		}

		for i, have := range a.have {
			if have {
				t.Count(want[i], meta.Ack{Node: a.node.ID, Freed: a.freed})
			}
		}

		if len(t.Missing()) == 0 {
			return
		}
	}
}

// queryNode asks one node whether it has the packs of refs that want selects. The node first
// executes deletions up to the log index floor.
func (s *PackService) queryNode(ctx context.Context, node meta.Node, refs []pack.Ref, want []int, floor uint64) (have []bool, freed uint64, err error) {
	freed = 1<<64 - 1
	for part := range slices.Chunk(want, packsPerQuery) {
		ids := make([]pack.ID, len(part))
		raw := make([][]byte, len(part))
		for i, w := range part {
			ids[i] = refs[w].ID
			raw[i] = refs[w].ID[:]
		}

		var got []bool
		var at uint64
		if node.ID == s.raft.ID() {
			if got, at, err = s.deleter.Has(ctx, ids, floor); err != nil {
				return nil, 0, err
			}
		} else {
			r, err := port.Call(ctx, s.peers, node.Address, func(ctx context.Context, cc grpc.ClientConnInterface) (*peer.HasReply, error) {
				return peer.NewPeerClient(cc).Has(ctx, &peer.HasRequest{Packs: raw, Freed: floor})
			})
			if err != nil {
				return nil, 0, err
			}
			got, at = r.GetHave(), r.GetFreed()
		}

		if len(got) != len(part) {
			return nil, 0, fmt.Errorf("%s answered for %d packs of %d", node.Name, len(got), len(part))
		}

		have, freed = append(have, got...), min(freed, at)
	}

	return have, freed, nil
}

// HavePacks implements rpc.ProviderServer.
func (s *PackService) HavePacks(ctx context.Context, r *rpc.HavePacksRequest) (*rpc.HavePacksReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if r.GetDraining() {
		return s.answerHandover(ctx, group, r)
	}
	if len(r.GetPacks()) > chain.MaxPacks {
		return nil, fmt.Errorf("%w: %d packs", rpc.ErrBadRequest, len(r.GetPacks()))
	}

	refs := make([]pack.Ref, len(r.GetPacks()))
	for i, m := range r.GetPacks() {
		if refs[i].ID, err = rpc.ToPackID(m.GetId()); err != nil {
			return nil, err
		}
		refs[i].Size = m.GetSize()
	}

	replicas, err := s.ReplicasFor(ctx, group, r.GetTerm())
	if err != nil {
		return nil, err
	}

	if len(refs) == 0 {
		if err := s.checkHead(ctx, group, r.GetKnownHead()); err != nil {
			return nil, err
		}
		if s.handovers.wanted(group, r.GetTerm()) {
			return &rpc.HavePacksReply{HandoverWanted: true, Stuck: s.stuck(group)}, nil
		}
		return s.idleReply(ctx, group, replicas)
	}

	t, err := consensus.Try(s.raft, func(st *meta.State) (*meta.Tally, error) { return st.Tally(group, refs) })
	if err != nil {
		return nil, err
	}

	s.queryReplicas(ctx, refs, t)
	reply := &rpc.HavePacksReply{}
	for _, i := range t.Missing() {
		reply.Missing = append(reply.Missing, uint32(i))
	}

	// A gateway that asks for one pack is about to send it.
	if len(refs) == 1 && len(reply.Missing) == 1 {
		if err := s.checkSpace(ctx, group, replicas, refs[0]); err != nil {
			return nil, err
		}
	}
	return reply, nil
}

// idleReply tells an idle gateway whether its group is stuck. Only the leader knows that, so a
// follower answers only if its own replica shows that the group is not.
func (s *PackService) idleReply(ctx context.Context, group ident.GroupID, replicas meta.Replicas) (*rpc.HavePacksReply, error) {
	if replicas.Bit(s.raft.ID()) != 0 && s.copies.MissingPoints(group).Stuck == nil {
		return &rpc.HavePacksReply{}, nil
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	return &rpc.HavePacksReply{Stuck: s.stuck(group)}, nil
}

// stuck returns nil unless the group needs a resync commit. It must be called on the leader.
func (s *PackService) stuck(group ident.GroupID) *rpc.Stuck {
	return consensus.View(s.raft, func(st *meta.State) *rpc.Stuck { return s.reports.Readability(st, group).Stuck() })
}

// checkHead returns rpc.ErrUnknown if the gateway of an idle session knows a later point than the
// cluster. The term does not reveal this, because a cluster that was restored to an earlier state
// of the same session still has it.
func (s *PackService) checkHead(ctx context.Context, group ident.GroupID, m *rpc.Point) error {
	known, err := rpc.ToPoint(m)
	if err != nil {
		return fmt.Errorf("known head: %w", err)
	}

	behind := func() bool {
		return consensus.View(s.raft, func(st *meta.State) bool { return st.PointsOf(group).Head().Point.Behind(known) })
	}

	if !behind() {
		return nil
	}
	if err := s.raft.Consistent(ctx); err != nil || !behind() { // this node may just be lagging
		return err
	}
	return fmt.Errorf("%w: point %s", rpc.ErrUnknown, known)
}

// collectAcks finds out which replicas have the packs of a commit. It returns rpc.ErrMissing if a
// pack is not on a quorum.
func (s *PackService) collectAcks(ctx context.Context, c *chain.Commit) (*meta.Tally, error) {
	t, err := consensus.Try(s.raft, func(st *meta.State) (*meta.Tally, error) { return st.Tally(c.Group, c.Packs) })
	if err != nil {
		return nil, err
	}

	for i, ref := range c.Packs {
		t.Count(i, s.acks.get(ref.ID)...)
	}

	if len(t.Missing()) > 0 {
		s.queryReplicas(ctx, c.Packs, t)
	}
	if missing := t.Missing(); len(missing) > 0 {
		return nil, fmt.Errorf("%w: %d of %d packs, first is %s", rpc.ErrMissing, len(missing), len(c.Packs), c.Packs[missing[0]].ID)
	}
	return t, nil
}

// ForgetAcks drops the cached acknowledgements of packs, once they are committed.
func (s *PackService) ForgetAcks(refs []pack.Ref) { s.acks.forget(refs) }

// sendLimiter limits the bytes of packs in flight to each replica. It is safe for concurrent use.
type sendLimiter struct {
	mu    sync.Mutex
	peers map[string]*semaphore.Weighted
}

func newSendLimiter() *sendLimiter { return &sendLimiter{peers: make(map[string]*semaphore.Weighted)} }

// acquire waits until the given number of bytes may be sent to a node, or until ctx ends. The
// caller calls release after the transfer.
func (s *sendLimiter) acquire(ctx context.Context, node string, bytes int64) (release func(), err error) {
	s.mu.Lock()
	w := s.peers[node]
	if w == nil {
		w = semaphore.NewWeighted(bytesPerPeer)
		s.peers[node] = w
	}
	s.mu.Unlock()
	if err := w.Acquire(ctx, bytes); err != nil {
		return nil, err
	}
	return func() { w.Release(bytes) }, nil
}
