package commit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/internal/interceptor"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// SessionService grants session terms to gateways, turns their commits into points, and deletes
// groups. It is also the witness of gateway pairs.
type SessionService struct {
	raft     *consensus.Server
	reports  *members.Reports
	levels   *members.Levels
	contacts *contact.Tracker
	packs    *PackService
	now      func() time.Time
	fault    fault.Hook
	log      *slog.Logger
	clocks   clocks

	ownership groupLocks // held from checking a group's owner until the change of owner is applied
	naming    sync.Mutex // held from choosing the name of a machine until it is applied; taken after ownership
}

// NewSessionService returns a new SessionService.
func NewSessionService(raft *consensus.Server, reports *members.Reports, levels *members.Levels, contacts *contact.Tracker,
	packs *PackService, now func() time.Time, hook fault.Hook, log *slog.Logger,
) *SessionService {
	return &SessionService{
		raft:     raft,
		reports:  reports,
		levels:   levels,
		contacts: contacts,
		packs:    packs,
		now:      now,
		fault:    hook,
		log:      log,
	}
}

// LockGroup waits until no other call is changing the owner of the group, and blocks such calls
// until unlock is called.
func (s *SessionService) LockGroup(g ident.GroupID) (unlock func()) { return s.ownership.lock(g) }

// OpenSession implements rpc.ProviderServer.
func (s *SessionService) OpenSession(ctx context.Context, r *rpc.OpenSessionRequest) (*rpc.OpenSessionReply, error) {
	cmd, err := openCommand(r)
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.EnsureLeafKey(); err != nil { // so that new volumes need no conversion
		return nil, err
	}

	granted, err := s.grantAfterHandover(ctx, cmd, r)
	if err != nil {
		return nil, err
	}

	// The session may have undone a cutover. A failover of the gateway must then include the group.
	if !consensus.View(s.raft, func(st *meta.State) bool { return st.HasNoWriter(cmd.Group) }) {
		s.contacts.RecordResumed(cmd.GatewayName, cmd.Group.UUID)
	}

	head := consensus.View(s.raft, func(st *meta.State) meta.Entry { return st.PointsOf(cmd.Group).Head() })
	cluster := s.raft.Cluster()
	reply := &rpc.OpenSessionReply{
		Cluster:   cluster.UUID[:],
		Term:      granted.Term,
		Head:      rpc.FromPoint(head.Point),
		FormatMax: s.levels.GroupFormat(ctx),
		Stuck:     s.packs.stuck(cmd.Group),
		LeafKey:   s.leafKeyOf(cmd.Group).Bytes(),
	}

	if !head.Point.IsZero() {
		c, err := head.Commit()
		if err != nil {
			return nil, fmt.Errorf("head of group %s: %w", cmd.Group, err)
		}
		reply.Volumes = convert.FromAllVolumes(c.Volumes)
	}

	s.log.Info("session opened", "group", cmd.Group, "gateway", cmd.GatewayName, "term", granted.Term,
		"head", head.Point, "takeover", cmd.Takeover)
	return reply, nil
}

// grant grants a new term to a gateway if it is entitled to one. It runs on the leader under the
// group's lock, so that nobody can take the group between the checks and the grant.
func (s *SessionService) grant(ctx context.Context, cmd *meta.OpenSession, r *rpc.OpenSessionRequest) (meta.Result, error) {
	defer s.LockGroup(cmd.Group)()
	if err := s.checkBallot(ctx, r); err != nil { // first, because the other refusals make a gateway read-only
		return meta.Result{}, err
	}
	if err := s.checkOwner(cmd, r); err != nil {
		return meta.Result{}, err
	}
	if err := interceptor.Recheck(ctx); err != nil {
		return meta.Result{}, err
	}
	if err := s.CheckHistory(cmd, r); err != nil {
		return meta.Result{}, err
	}
	if err := s.checkRestore(cmd.Group, r); err != nil {
		return meta.Result{}, err
	}
	if err := s.checkDrained(ctx, cmd, r); err != nil {
		return meta.Result{}, err
	}
	if err := s.CheckHistory(cmd, r); err != nil { // the last commit may have arrived since the check above
		return meta.Result{}, err
	}
	return s.proposeSession(ctx, cmd, r)
}

// checkOwner returns rpc.ErrOwned if the group belongs to a different gateway than the one that the
// caller wants to take it from.
func (s *SessionService) checkOwner(cmd *meta.OpenSession, r *rpc.OpenSessionRequest) error {
	if len(r.GetHolder()) == 0 {
		return nil
	}

	want, err := rpc.ToUUID(r.GetHolder())
	if err != nil {
		return fmt.Errorf("holder: %w", err)
	}
	if err := s.raft.Barrier(); err != nil { // a grant with an unknown outcome may still be applied
		return s.raft.NotLeader()
	}

	have, name := consensus.Try(s.raft, func(st *meta.State) (ident.UUID, string) { return st.Owner(cmd.Group) })
	if !have.IsZero() && have != want && have != cmd.Gateway { // the caller owns it already if an earlier reply was lost
		return fmt.Errorf("%w: group %s now belongs to %s (%s), not to %s", rpc.ErrOwned, cmd.Group, name, have, want)
	}
	return nil
}

// CheckHistory refuses a gateway whose history differs from the group's. It runs before a term is
// granted, so that the current owner is not fenced.
func (s *SessionService) CheckHistory(cmd *meta.OpenSession, r *rpc.OpenSessionRequest) error {
	known, err := rpc.ToPoint(r.GetKnownHead())
	if err != nil {
		return fmt.Errorf("known head: %w", err)
	}

	sent, err := rpc.ToPoint(r.GetSent())
	if err != nil {
		return fmt.Errorf("sent point: %w", err)
	}

	s.raft.Read(func(st *meta.State) {
		if err = st.MayOpen(cmd); err == nil && !r.GetReplace() {
			err = st.MayContinue(cmd, known, sent, r.GetApart(), r.GetTerm())
		}
		if _, unknown := st.Group(cmd.Group); err == nil && unknown != nil {
			err = checkGroupLimit(st, cmd.GatewayName)
		}
		if errors.Is(err, rpc.ErrOwned) && st.RolledBack(cmd, r.GetTerm()) {
			err = fmt.Errorf("%w: this gateway had session %d; now %v", rpc.ErrForgotten, r.GetTerm(), err)
		}
	})

	return s.raft.ConfirmRefusal(err)
}

func openCommand(r *rpc.OpenSessionRequest) (*meta.OpenSession, error) {
	cmd := &meta.OpenSession{GroupName: r.GetGroupName(), GatewayName: r.GetGatewayName(), Takeover: r.GetTakeover()}
	var err error
	if cmd.Group, err = rpc.ToGroup(r.GetGroup()); err != nil {
		return nil, err
	}
	if cmd.Gateway, err = rpc.ToUUID(r.GetGateway()); err != nil {
		return nil, fmt.Errorf("gateway: %w", err)
	}

	if len(r.GetCluster()) > 0 {
		u, err := rpc.ToUUID(r.GetCluster())
		if err != nil {
			return nil, fmt.Errorf("cluster: %w", err)
		}
		cmd.Cluster = ident.ClusterID{UUID: u}
	}

	if err := meta.CheckText("group name", cmd.GroupName); err != nil {
		return nil, err
	}
	return cmd, meta.CheckText("gateway name", cmd.GatewayName)
}

func checkGroupLimit(st *meta.State, gateway string) error {
	if st.GroupCount() >= rpc.MaxGroups {
		return fmt.Errorf("%w: a cluster has at most %d groups; delete one", rpc.ErrAtLimit, rpc.MaxGroups)
	}
	if st.GroupCount() >= rpc.MaxGatewayGroups && len(st.OwnedBy(gateway)) >= rpc.MaxGatewayGroups {
		return fmt.Errorf("%w: gateway %s has %d groups here, which is the limit; delete one at the provider",
			rpc.ErrAtLimit, gateway, rpc.MaxGatewayGroups)
	}
	return nil
}

// DeleteGroup implements rpc.ProviderServer.
func (s *SessionService) DeleteGroup(ctx context.Context, r *rpc.DeleteGroupRequest) (*rpc.DeleteGroupReply, error) {
	id, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if err := s.levels.RequireEnabled(ctx, meta.LevelDeltas); err != nil {
		return nil, err
	}
	defer s.LockGroup(id)()

	var g meta.Group
	var deleted, served bool
	cmd := &meta.DeleteGroup{Group: id}
	s.raft.Read(func(st *meta.State) {
		g, _ = st.Group(id) // Check reports an unknown group
		cmd.Term = g.Term
		deleted, served, err = st.Deleted(id), !st.HasNoWriter(id) && !st.PointsOf(id).HasNoVolumes() && !st.Retired(id), cmd.Check(st)
		if v := r.GetRecordVersion(); v != 0 && v != st.MachineRecord(id).GetVersion() {
			err = fmt.Errorf("%w: another version of the record of group %s", rpc.ErrExists, g.Name)
		}
	})

	if deleted {
		return &rpc.DeleteGroupReply{}, nil
	}
	if err := cmp.Or(interceptor.Recheck(ctx), err); err != nil {
		return nil, err
	}

	if served && port.Caller(ctx).Role != rights.Gateway && !s.reports.Contact(ctx, g.GatewayName).IsDown() {
		return nil, fmt.Errorf("%w: group %s has volumes, and its gateway may be running; delete it there, or stop the gateway first",
			rpc.ErrInUse, rights.Title(g))
	}

	if !r.GetDryRun() {
		if _, err := s.raft.Propose(cmd); err != nil {
			return nil, err
		}
		s.log.Warn("group deleted", "group", id, "name", rights.Title(g), "points", g.Points, "by", port.Owner(port.Caller(ctx)))
	}

	return &rpc.DeleteGroupReply{Points: uint64(g.Points), Named: uint64(g.Named)}, nil
}

// groupLocks is a lock for each group. The zero value is ready.
type groupLocks struct {
	mu    sync.Mutex
	locks map[ident.GroupID]*groupLock // only those that are held or awaited
}

type groupLock struct {
	sync.Mutex
	users int
}

// lock waits for the group's lock, and returns the function that releases it.
func (l *groupLocks) lock(g ident.GroupID) (unlock func()) {
	l.mu.Lock()
	if l.locks == nil {
		l.locks = map[ident.GroupID]*groupLock{}
	}

	one := l.locks[g]
	if one == nil {
		one = &groupLock{}
		l.locks[g] = one
	}

	one.users++
	l.mu.Unlock()

	one.Lock()
	return func() {
		one.Unlock()
		l.mu.Lock()
		defer l.mu.Unlock()
		if one.users--; one.users == 0 {
			delete(l.locks, g)
		}
	}
}
