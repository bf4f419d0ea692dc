package raftstore

import (
	"context"
	"fmt"
	"math"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// pointService lists, names, pins and deletes points, and sets the rules that keep them. All of that is in the State.
type pointService struct {
	raft    *consensus.Server
	reports *members.Reports
	levels  *members.Levels
	store   *store
}

// NamePoint implements rpc.ProviderServer.
func (s *pointService) NamePoint(ctx context.Context, r *rpc.NamePointRequest) (*rpc.NamePointReply, error) {
	p, err := toPoint(r.GetPoint())
	if err != nil {
		return nil, err
	}
	if len(r.GetName()) > chain.MaxNameSize {
		return nil, fmt.Errorf("%w: name of %d bytes, at most %d", rpc.ErrBadRequest, len(r.GetName()), chain.MaxNameSize)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	_, err = s.raft.Propose(&meta.NamePoint{Point: p, Name: r.GetName()})
	return &rpc.NamePointReply{}, err
}

// DeletePoints implements rpc.ProviderServer.
func (s *pointService) DeletePoints(ctx context.Context, r *rpc.DeletePointsRequest) (*rpc.DeletePointsReply, error) {
	if len(r.GetPoints()) > deletesMax {
		return nil, fmt.Errorf("%w: %d points, at most %d at once", rpc.ErrBadRequest, len(r.GetPoints()), deletesMax)
	}
	cmd := &meta.DeletePoints{}
	for _, m := range r.GetPoints() {
		p, err := toPoint(m)
		if err != nil {
			return nil, err
		}
		cmd.Points = append(cmd.Points, p)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	for _, p := range cmd.Points {
		number := consensus.View(s.raft, func(st *meta.State) uint64 { return st.Number(p) })
		if s.reports.Shown(p.Group, number) {
			return nil, fmt.Errorf("%w: a disk shows point %s", rpc.ErrInUse, p)
		}
	}
	done, err := s.raft.Propose(cmd)
	return &rpc.DeletePointsReply{Deleted: uint64(len(done.Forgotten))}, err
}

// SetRetention implements rpc.ProviderServer.
func (s *pointService) SetRetention(ctx context.Context, r *rpc.SetRetentionRequest) (*rpc.SetRetentionReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	_, err = s.raft.Propose(&meta.SetRetention{Group: group, KeepLast: r.GetKeepLast()})
	return &rpc.SetRetentionReply{}, err
}

// SetRule implements rpc.PointsServer.
func (s *pointService) SetRule(ctx context.Context, r *rpc.SetRuleRequest) (*rpc.SetRuleReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	cmd := meta.SetRule{Group: group, Rule: toRetention(r.GetRule())}
	if cmd.Rule.Minutely == 0 {
		_, err = s.raft.Propose(&cmd)
	} else if err = s.levels.RequireInForce(ctx, members.LevelLocks); err == nil {
		_, err = s.raft.Propose(&meta.SetMinuteRule{SetRule: cmd})
	}
	return &rpc.SetRuleReply{}, err
}

// Rule implements rpc.PointsServer.
func (s *pointService) Rule(ctx context.Context, r *rpc.RuleRequest) (*rpc.RuleReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	rule, drops := consensus.Try(s.raft, func(st *meta.State) (meta.Rule, []uint64) {
		rule := st.RuleOf(group)
		if r.GetInstead() != nil {
			rule = toRetention(r.GetInstead())
		}
		return rule, st.ExcessBy(group, rule, math.MaxInt, s.diskShows(group))
	})
	listed := min(len(drops), deletesMax)
	return &rpc.RuleReply{Rule: fromRetention(rule), Drops: drops[:listed], Unlisted: uint64(len(drops) - listed)}, nil
}

// diskShows reports of points of a group whether a disk shows them, as far as is known.
func (s *pointService) diskShows(group ident.GroupID) func(number uint64) bool {
	return func(number uint64) bool { return s.reports.Shown(group, number) }
}

func toRetention(m *rpc.RetentionRule) meta.Rule {
	return meta.Rule{Last: m.GetLast(), Minutely: m.GetMinutely(), Hourly: m.GetHourly(), Daily: m.GetDaily(), Weekly: m.GetWeekly(),
		Monthly: m.GetMonthly(), Yearly: m.GetYearly()}
}

func fromRetention(r meta.Rule) *rpc.RetentionRule {
	return &rpc.RetentionRule{Last: r.Last, Minutely: r.Minutely, Hourly: r.Hourly, Daily: r.Daily, Weekly: r.Weekly, Monthly: r.Monthly, Yearly: r.Yearly}
}
