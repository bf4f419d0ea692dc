package interceptor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	ownerPoll = 250 * time.Millisecond
	// ownerAliveAfter is how long after a takeover request the owner must still call to count as
	// running. Its last calls may be in flight when it dies.
	ownerAliveAfter = 3 * time.Second
)

// CloneFinder finds a clone at the node that serves it.
type CloneFinder interface {
	FindClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error)
}

// Gate authorizes each call by the table in package rights, and writes changes and refusals to the
// audit log.
type Gate struct {
	ctx       context.Context // ends with the node
	raft      *consensus.Server
	admission *members.Admission
	reports   *members.Reports
	log       *slog.Logger
	clones    CloneFinder
	audit     port.Audit
	now       func() time.Time
}

// New returns a Gate. All calls are canceled when ctx ends.
func New(ctx context.Context, raft *consensus.Server, m *members.Parts, clones CloneFinder, audit port.Audit, now func() time.Time, log *slog.Logger) *Gate {
	return &Gate{
		ctx:       ctx,
		raft:      raft,
		clones:    clones,
		audit:     audit,
		now:       now,
		log:       log,
		admission: m.Admission,
		reports:   m.Reports,
	}
}

// recheckKey is the context key of the function that Recheck calls.
type recheckKey struct{}

func (g *Gate) handle(ctx context.Context, method string, req any, handle grpc.UnaryHandler) (any, error) {
	m, c := rights.Of(method), rights.Call{Caller: port.Caller(ctx).Key.Subject, Request: req}
	if err := g.allow(ctx, method, &c); err != nil {
		if errors.Is(err, rpc.ErrDenied) || errors.Is(err, rpc.ErrOwned) {
			g.audit.Refused(g.change(ctx, method, c), err)
		}
		return nil, err
	}

	if m.Audit == rights.AtLeader {
		handle = g.withMinimum(c, handle)
	}

	reply, err := g.audited(context.WithValue(ctx, recheckKey{}, func() error { return g.decide(m, c) }), method, m.AuditOf(req), c, handle)
	if errors.Is(err, rpc.ErrRevoked) && c.Caller != g.raft.Identity().Key.Subject {
		return nil, &rpc.NotLeader{} // this node was revoked and forwarded the call; the caller must ask a member
	}

	points, _ := req.(*rpc.PointsRequest) // if it names a group, the caller may see all of the reply
	if err == nil && c.Caller.Role == rights.Gateway && len(points.GetGroup()) == 0 {
		g.raft.Read(func(s *meta.State) { rights.FilterReply(s, c.Caller, reply) })
	}
	return reply, err
}

func (g *Gate) allow(ctx context.Context, method string, c *rights.Call) (err error) {
	m, who := rights.Of(method), port.Caller(ctx)
	if method != peer.Peer_Here_FullMethodName || g.admission.Peer(who) != nil {
		joining := method == rpc.Provider_Join_FullMethodName || method == rpc.Cluster_Lead_FullMethodName
		if err := g.admission.Call(ctx, who, joining); err != nil {
			return err
		}
	}

	if port.Forwarded(ctx) && who.Role != rights.Node {
		return fmt.Errorf("%w: only nodes may forward calls", rpc.ErrDenied)
	}
	if err := m.Who.Allow(c.Caller); err != nil || who.Role != rights.Gateway {
		return err
	}
	if c.Clone, err = g.clone(ctx, c.Request); err != nil {
		return err
	}
	if consensus.View(g.raft, func(s *meta.State) error { return m.Allow(s, *c) }) == nil {
		return nil
	}

	// A follower may not know a group's owner yet, and gateways treat a refusal as final, so only
	// the leader refuses.
	if err := g.raft.Consistent(ctx); err != nil {
		return err
	}

	err = g.decide(m, *c)
	if taken := (*rights.Taken)(nil); errors.As(err, &taken) {
		if err := g.awaitGone(ctx, taken); err != nil {
			return err
		}
		c.Gone = taken.Owner
		return g.decide(m, *c)
	}

	return err
}

// decide applies the table of rights on the leader.
func (g *Gate) decide(m rights.Method, c rights.Call) error {
	if err := consensus.View(g.raft, func(s *meta.State) error { return m.Allow(s, c) }); !errors.Is(err, rights.ErrNoObject) {
		return err
	}
	return nil
}

// awaitGone returns nil if the owner has stopped or is unreachable, and taken if it is running. It
// waits up to contact.UnreachableAfter, so that a restore started right after an outage succeeds on
// the first attempt.
func (g *Gate) awaitGone(ctx context.Context, taken *rights.Taken) error {
	for asked := time.Now(); ; {
		switch c := g.reports.Contact(ctx, taken.Owner); {
		case c.IsDown():
			return nil
		case c.State == contact.Online && time.Since(asked)-c.Age > ownerAliveAfter:
			return taken
		}
		if backoff.Sleep(ctx, ownerPoll) != nil {
			return fmt.Errorf("%w: it is not known yet whether gateway %s is running", rpc.ErrNoQuorum, taken.Owner)
		}
	}
}

// clone looks up the clone that a request names, at the clone's node. It returns nil if there is
// none.
func (g *Gate) clone(ctx context.Context, req any) (*rpc.Clone, error) {
	find, _ := req.(*rpc.FindCloneRequest)
	if r, ok := req.(*rpc.ServeCloneRequest); ok && r.GetName() != "" {
		find = &rpc.FindCloneRequest{Node: r.GetNode(), Name: r.GetName()}
	}
	if find == nil {
		return nil, nil
	}

	c, err := g.clones.FindClone(ctx, find)
	if errors.Is(err, rpc.ErrUnknown) && req != any(find) {
		return nil, nil
	}
	return c, err
}

// Recheck authorizes the call in ctx again. Use it after waiting for a group's lock, because
// another gateway may have taken the group in the meantime.
func Recheck(ctx context.Context) error {
	if judge, ok := ctx.Value(recheckKey{}).(func() error); ok {
		return judge()
	}
	return nil // a call from within this node
}

// Intercept is the gRPC interceptor for every call. It identifies and authorizes the caller, sets a
// default deadline, translates the error and recovers from panics.
func (g *Gate) Intercept(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (reply any, err error) {
	defer func() {
		if r := recover(); r != nil {
			g.log.Error("call panicked", "method", info.FullMethod, "panic", r, "stack", string(debug.Stack()))
			reply, err = nil, rpc.ToStatus(fmt.Errorf("%s failed inside node %s", info.FullMethod, g.raft.Name()))
		}
	}()

	ctx, err = port.Identify(ctx)
	if err != nil {
		return nil, rpc.ToStatus(fmt.Errorf("%w: %w", rpc.ErrBadRequest, err))
	}

	ctx, cancel := withDefaultDeadline(ctx, info.FullMethod)
	defer cancel()
	defer context.AfterFunc(g.ctx, cancel)()

	reply, err = g.handle(ctx, info.FullMethod, req, handle)
	rpc.SendAddressBook(ctx, g.raft.Addresses)
	if err != nil {
		return nil, g.statusOf(err)
	}
	return reply, nil
}

// statusOf converts a call's error to a gRPC status. It also handles calls that end because the
// node closes or the caller gives up.
func (g *Gate) statusOf(err error) error {
	if g.ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return status.Errorf(codes.Unavailable, "node %s is closing", g.raft.Name())
	}
	st := rpc.ToStatus(convert.Translate(err))
	if status.Code(st) == codes.Internal && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return status.FromContextError(err).Err()
	}
	return st
}
