package raftstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"google.golang.org/grpc"
)

const (
	holderPoll = 250 * time.Millisecond
	// holderRuns is how long after another gateway asked for its group a holder has to be heard to count as running. Its last calls
	// may be under way when it dies.
	holderRuns = 3 * time.Second
)

// gate holds each call to the table of rights, and has changes and refusals written to the audit log.
type gate struct{ s *server }

// judgedKey carries the rights.Call of a call that the gate has let through.
type judgedKey struct{}

func (g gate) pass(ctx context.Context, method string, req any, handle grpc.UnaryHandler) (any, error) {
	m, c := rights.Of(method), rights.Call{Caller: caller(ctx).key.Bearer, Request: req}
	if err := g.allow(ctx, method, &c); err != nil {
		if errors.Is(err, rpc.ErrDenied) || errors.Is(err, rpc.ErrOwned) {
			g.s.opt.Audit.Refused(g.change(ctx, method, c), err)
		}
		return nil, err
	}
	reply, err := g.audited(context.WithValue(ctx, judgedKey{}, c), method, m.AuditOf(req), c, handle)
	if errors.Is(err, rpc.ErrRevoked) && c.Caller != g.s.self.key.Bearer {
		return nil, &rpc.NotLeader{} // said of this node, which has passed the call on: the caller is to ask a member
	}
	if err == nil && c.Caller.Role == rights.Gateway {
		g.s.fsm.read(func(s *meta.State) { rights.Narrow(s, c.Caller, reply) })
	}
	return reply, err
}

func (g gate) allow(ctx context.Context, method string, c *rights.Call) (err error) {
	m, who := rights.Of(method), caller(ctx)
	if method != peer.Peer_Here_FullMethodName || g.s.admission.peer(who) != nil {
		joining := method == rpc.Provider_Join_FullMethodName || method == rpc.Cluster_Lead_FullMethodName
		if err := g.s.admission.call(ctx, who, joining); err != nil {
			return err
		}
	}
	if forwarded(ctx) && who.role != roleNode {
		return fmt.Errorf("%w: only nodes pass calls on", rpc.ErrDenied)
	}
	if err := m.Who.Allow(c.Caller); err != nil || who.role != roleGateway {
		return err
	}
	if c.Clone, err = g.clone(ctx, c.Request); err != nil {
		return err
	}
	if view(g.s.fsm, func(s *meta.State) error { return m.Allow(s, *c) }) == nil {
		return nil
	}
	// A follower may not know yet whose a group is, and gateways take a refusal as final: only the leader gives one.
	if err := g.s.consistent(ctx); err != nil {
		return err
	}
	err = g.decide(m, *c)
	if held := (*rights.Held)(nil); errors.As(err, &held) {
		if err := g.awaitGone(ctx, held); err != nil {
			return err
		}
		c.Gone = held.Holder
		return g.decide(m, *c)
	}
	return err
}

// decide asks the table at the leader.
func (g gate) decide(m rights.Method, c rights.Call) error {
	if err := view(g.s.fsm, func(s *meta.State) error { return m.Allow(s, c) }); !errors.Is(err, rights.ErrNoObject) {
		return err
	}
	return nil
}

// stillOpen asks again for an OpenSession that has its group's turn: another standby gateway may have been faster.
func (g gate) stillOpen(ctx context.Context) error {
	c, ok := ctx.Value(judgedKey{}).(rights.Call)
	if !ok {
		return nil // the node's own
	}
	return g.decide(rights.Of(rpc.Provider_OpenSession_FullMethodName), c)
}

// awaitGone returns nil when the holder has stopped or is silent, and held when it is heard to run. It takes up to
// contact.SilentAfter, so that a restore that is begun right after an outage needs no second try.
func (g gate) awaitGone(ctx context.Context, held *rights.Held) error {
	for asked := time.Now(); ; {
		switch c := g.s.Contact(ctx, held.Holder); {
		case c.Gone():
			return nil
		case c.State == contact.Heard && time.Since(asked)-c.Age > holderRuns:
			return held
		case c.State == contact.Unknown && g.s.requireLevel(ctx, levelLocks) != nil:
			return nil // a member of an earlier build does not tell whom it hears, and gives the group to anybody
		}
		if !sleep(ctx, holderPoll) {
			return fmt.Errorf("%w: whether gateway %s runs is not known yet", rpc.ErrNoQuorum, held.Holder)
		}
	}
}

// clone finds the clone that a request names, at its node; nil when there is none.
func (g gate) clone(ctx context.Context, req any) (*rpc.Clone, error) {
	find, _ := req.(*rpc.FindCloneRequest)
	if r, ok := req.(*rpc.ServeCloneRequest); ok && r.GetName() != "" {
		find = &rpc.FindCloneRequest{Node: r.GetNode(), Name: r.GetName()}
	}
	if find == nil {
		return nil, nil
	}
	c, err := g.s.FindClone(ctx, find)
	if errors.Is(err, rpc.ErrUnknown) && req != any(find) {
		return nil, nil
	}
	return c, err
}
