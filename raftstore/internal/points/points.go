package points

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Verifier returns the number of the newest point of a group that this node has verified.
type Verifier interface {
	Verified(group ident.GroupID) uint64
}

// PointService lists, names, pins and deletes points, and sets retention rules. All of these are
// kept in the State.
type PointService struct {
	Now func() time.Time // the node's wall clock; may be replaced before the first call

	raft    *consensus.Server
	reports *members.Reports
	levels  *members.Levels
	local   Verifier
}

// NewPointService returns a new PointService.
func NewPointService(raft *consensus.Server, reports *members.Reports, levels *members.Levels, local Verifier) *PointService {
	return &PointService{Now: time.Now, raft: raft, reports: reports, levels: levels, local: local}
}

// NamePoint implements rpc.ProviderServer.
func (s *PointService) NamePoint(ctx context.Context, r *rpc.NamePointRequest) (*rpc.NamePointReply, error) {
	p, err := convert.ToPoint(r.GetPoint())
	if err != nil {
		return nil, err
	}
	if len(r.GetName()) > chain.MaxNameSize {
		return nil, fmt.Errorf("%w: name of %d bytes, at most %d", rpc.ErrBadRequest, len(r.GetName()), chain.MaxNameSize)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if err := consensus.View(s.raft, func(st *meta.State) error { return st.PointsOf(p.Group).CheckLimits(r.GetName(), p.Timeline) }); err != nil {
		return nil, err
	}

	_, err = s.raft.Propose(&meta.NamePoint{Point: p, Name: r.GetName()})
	return &rpc.NamePointReply{}, err
}

// DeletePoints implements rpc.ProviderServer.
func (s *PointService) DeletePoints(ctx context.Context, r *rpc.DeletePointsRequest) (*rpc.DeletePointsReply, error) {
	if len(r.GetPoints()) > deletesMax {
		return nil, fmt.Errorf("%w: %d points, at most %d at once", rpc.ErrBadRequest, len(r.GetPoints()), deletesMax)
	}

	cmd := &meta.DeletePoints{}
	for _, m := range r.GetPoints() {
		p, err := convert.ToPoint(m)
		if err != nil {
			return nil, err
		}
		cmd.Points = append(cmd.Points, p)
	}

	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	prune := &meta.Prune{}
	for _, p := range cmd.Points {
		number := consensus.View(s.raft, func(st *meta.State) uint64 { return st.Number(p) })
		if s.reports.PointInUse(p.Group, number) {
			return nil, fmt.Errorf("%w: a disk shows point %s", rpc.ErrInUse, p)
		}
		prune.Groups = append(prune.Groups, meta.PruneGroup{Group: p.Group, Delete: []uint64{number}})
	}

	var deletion meta.Command = cmd
	role, hasMinimum := port.Caller(ctx).Role, consensus.View(s.raft, (*meta.State).MinimumDays) > 0
	switch {
	case r.GetExpired():
		deletion = prune
	case hasMinimum && role == rights.Gateway: // a Prune leaves the journal as it is
		if err := s.preparePrune(cmd); err != nil {
			return nil, err
		}
		deletion = prune
	case hasMinimum && role == rights.Node && r.GetOverride():
		deletion = &meta.ForceDeletePoints{DeletePoints: *cmd}
	}

	done, err := s.raft.Propose(deletion)
	return &rpc.DeletePointsReply{Deleted: uint64(len(done.Forgotten))}, err
}

// SetRetention implements rpc.ProviderServer.
func (s *PointService) SetRetention(ctx context.Context, r *rpc.SetRetentionRequest) (*rpc.SetRetentionReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if journal := s.grantedJournal(ctx, group, 0); journal > 0 {
		return &rpc.SetRetentionReply{}, s.setJournalRule(ctx, meta.SetRule{Group: group, Rule: meta.Rule{Last: r.GetKeepLast()}}, journal)
	}

	_, err = s.raft.Propose(&meta.SetRetention{Group: group, KeepLast: r.GetKeepLast()})
	return &rpc.SetRetentionReply{}, err
}

// SetRule implements rpc.PointsServer.
func (s *PointService) SetRule(ctx context.Context, r *rpc.SetRuleRequest) (*rpc.SetRuleReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	cmd := meta.SetRule{Group: group, Rule: meta.ToRule(r.GetRule())}
	least := s.grantedJournal(ctx, group, 0)
	isDefault := func(st *meta.State) bool {
		return st.Level() >= meta.LevelHistory && st.DefaultRule() == cmd.Rule && st.DefaultJournalLength() >= least
	}

	if r.GetFollowDefault() && consensus.View(s.raft, isDefault) {
		_, err = s.raft.Propose(&meta.FollowDefault{Group: group})
	} else if journal := s.grantedJournal(ctx, group, r.GetRule().GetJournalSeconds()); journal > 0 {
		err = s.setJournalRule(ctx, cmd, journal)
	} else if cmd.Rule.Minutely == 0 {
		_, err = s.raft.Propose(&cmd)
	} else if err = s.levels.RequireEnabled(ctx, members.LevelLocks); err == nil {
		_, err = s.raft.Propose(&meta.SetMinuteRule{SetRule: cmd})
	}

	return &rpc.SetRuleReply{}, err
}

// Rule implements rpc.PointsServer.
func (s *PointService) Rule(ctx context.Context, r *rpc.RuleRequest) (*rpc.RuleReply, error) {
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
			rule = meta.ToRule(r.GetInstead())
		}
		return rule, st.ExcessBy(group, rule, math.MaxInt, s.diskShows(group))
	})

	journal := consensus.View(s.raft, func(st *meta.State) time.Duration { return st.JournalOf(group) })
	if r.GetInstead() != nil {
		journal = s.grantedJournal(ctx, group, r.GetInstead().GetJournalSeconds())
	}

	listed := min(len(drops), deletesMax)
	reply := &rpc.RuleReply{
		Rule:     convert.FromRetention(rule, journal),
		Drops:    drops[:listed],
		Unlisted: uint64(len(drops) - listed),
	}

	set := rights.Call{Caller: port.Caller(ctx).Key.Subject, Request: &rpc.SetRuleRequest{Group: r.GetGroup(), Rule: reply.Rule}}
	if retained := consensus.View(s.raft, func(st *meta.State) *rights.Retained { return rights.CheckMinimum(st, set) }); retained != nil {
		reply.Refusal = retained.Reason
	}
	return reply, nil
}

// diskShows returns a function that reports whether a standby disk is known to be at a given point
// of the group.
func (s *PointService) diskShows(group ident.GroupID) func(number uint64) bool {
	return func(number uint64) bool { return s.reports.PointInUse(group, number) }
}

// Together implements rpc.PointsServer.
func (s *PointService) Together(ctx context.Context, r *rpc.TogetherRequest) (*rpc.TogetherReply, error) {
	p, err := convert.ToPoint(r.GetPoint())
	if err != nil {
		return nil, err
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	groups, err := consensus.Try(s.raft, func(st *meta.State) ([][]byte, error) { return together(st, p) })
	return &rpc.TogetherReply{Groups: groups}, err
}

// together lists the other groups that have a snapshot with the same name and commit time as p.
// Gateways choose both values, so a group counts only if one gateway has owned both it and p's
// group.
func together(st *meta.State, p ident.Point) (groups [][]byte, err error) {
	own, err := st.Group(p.Group)
	if err != nil {
		return nil, err
	}

	e, err := st.Find(p)
	if err != nil || e.Name == "" {
		return nil, err
	}

	sealed, err := e.Commit()
	if err != nil {
		return nil, err
	}

	for _, g := range st.Groups() {
		if g.ID == own.ID || g.GatewayName != own.GatewayName && !st.HasOwned(g.ID, own.GatewayName) && !st.HasOwned(own.ID, g.GatewayName) {
			continue
		}
		if o, err := st.PointsOf(g.ID).FindByLabel(e.Name); err == nil {
			if c, err := o.Commit(); err == nil && c.Time == sealed.Time && c.Name == sealed.Name {
				groups = append(groups, g.ID.UUID[:])
			}
		}
	}

	return groups, nil
}

// noteBytesMax limits the length of a pin's note.
const noteBytesMax = 256

// AddPin implements rpc.PointsServer.
func (s *PointService) AddPin(ctx context.Context, r *rpc.AddPinRequest) (*rpc.AddPinReply, error) {
	id, err := rpc.ToUUID(r.GetPin().GetId())
	if err != nil {
		return nil, fmt.Errorf("pin: %w", err)
	}

	p, err := convert.ToPoint(r.GetPin().GetPoint())
	if err != nil {
		return nil, err
	}
	if len(r.GetPin().GetNote()) > noteBytesMax {
		return nil, fmt.Errorf("%w: note of %d bytes, at most %d", rpc.ErrBadRequest, len(r.GetPin().GetNote()), noteBytesMax)
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	_, err = s.raft.Propose(&meta.AddPin{Pin: meta.Pin{
		ID:    id,
		Point: p,
		Owner: port.Owner(port.Caller(ctx)),
		Note:  r.GetPin().GetNote(),
	}})
	return &rpc.AddPinReply{}, err
}

// RemovePin implements rpc.PointsServer.
func (s *PointService) RemovePin(ctx context.Context, r *rpc.RemovePinRequest) (*rpc.RemovePinReply, error) {
	id, err := rpc.ToUUID(r.GetId())
	if err != nil {
		return nil, fmt.Errorf("pin: %w", err)
	}
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	me := port.Owner(port.Caller(ctx))
	for _, p := range consensus.View(s.raft, func(st *meta.State) []meta.Pin { return st.Pins.All() }) {
		if p.ID == id && p.Owner != me && !r.GetForce() {
			return nil, fmt.Errorf("%w: pin %s belongs to %s", rpc.ErrInUse, id, p.Owner)
		}
	}

	_, err = s.raft.Propose(&meta.RemovePin{ID: id})
	return &rpc.RemovePinReply{}, err
}

// Pins implements rpc.PointsServer.
func (s *PointService) Pins(ctx context.Context, r *rpc.PinsRequest) (*rpc.PinsReply, error) {
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	me := port.Owner(port.Caller(ctx))
	reply := &rpc.PinsReply{}
	for _, p := range consensus.View(s.raft, func(st *meta.State) []meta.Pin { return st.Pins.All() }) {
		if r.GetOwn() && p.Owner != me {
			continue
		}
		reply.Pins = append(reply.Pins, &rpc.Pin{
			Id:    p.ID[:],
			Point: rpc.FromPoint(p.Point),
			Owner: p.Owner,
			Note:  p.Note,
		})
	}

	return reply, nil
}
