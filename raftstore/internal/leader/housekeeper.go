package leader

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/target/backoff"
)

// Housekeeping runs at most once per RoundInterval, for all groups together.
const (
	RoundInterval   = time.Second
	deletesPerEntry = 4096
	prunesPerRound  = 8 // used when more points are due for deletion than fit in one entry
	// lagMax is how many points a replica may lag before wire packs are released without it. It
	// then copies the content from another replica.
	lagMax = 1024
	// promotionLag is how many points a node that joins a group may lag when it becomes a replica.
	promotionLag = 2
	// proposalsMax bounds the Raft entries of one round.
	proposalsMax = 64
)

// Objects is the garbage collection of the bucket. cloud.Collector implements it.
type Objects interface {
	Start(ctx context.Context) (wait func())
	MarkObjects() []meta.Command
}

// Housekeeper runs a round each second while the node leads. A round applies retention rules,
// releases wire packs, advances the clocks of retention locks and moves replicas. It keeps no state
// from one leadership to the next.
type Housekeeper struct {
	raft       *consensus.Server
	membership *members.Membership
	reports    *members.Reports
	log        *slog.Logger
	objects    Objects
	selections *Selections
}

// New returns a new Housekeeper.
func New(raft *consensus.Server, membership *members.Membership, reports *members.Reports, objects Objects, selections *Selections,
	log *slog.Logger) *Housekeeper {
	return &Housekeeper{
		raft:       raft,
		membership: membership,
		reports:    reports,
		objects:    objects,
		selections: selections,
		log:        log,
	}
}

// releasable returns the point number up to which a group's wire packs are no longer needed. Either
// all current and joining replicas have verified that point, or a quorum has and the others lag by
// more than lagMax.
func (h *Housekeeper) releasable(g meta.Group, nodes map[string]string) uint64 {
	quorum := h.reports.QuorumVerified(g.ID, g.Replicas, nodes)
	all := quorum
	for _, name := range slices.Concat(g.Replicas, g.Joining) {
		all = min(all, h.reports.Verified(nodes[name], g.ID))
	}
	if g.Number > lagMax {
		return max(all, min(quorum, g.Number-lagMax))
	}
	return all
}

// Run runs rounds until ctx ends, which it must when this node stops leading.
func (h *Housekeeper) Run(ctx context.Context) {
	defer h.objects.Start(ctx)()

	locks, walks := &lockClock{}, retentionScans{}
	space := spaceBalancer{report: h.currentReport, moving: time.Now()} // the previous leader may just have ended a move
	for backoff.Sleep(ctx, RoundInterval) == nil {
		h.membership.Maintain(ctx)
		err := h.selections.during(time.Now(), func(selected pointFilter) error { return h.prune(ctx, walks, selected) })
		if err != nil {
			h.log.Info("cannot apply the retention rules", "err", err)
		}

		cmds := consensus.View(h.raft, func(s *meta.State) []meta.Command {
			return append(locks.tick(s, time.Now(), h.reports.Stored), defaultRuleUpgrades(s, h.reports.Last)...)
		})

		cmds = append(cmds, h.reassignments()...)
		if p := consensus.View(h.raft, func(s *meta.State) *meta.Prefer { return space.plan(s, time.Now()) }); p != nil {
			h.log.Info("moving a replica off a node that is short of space", "group", p.Group, "nodes", p.Nodes)
			cmds = append(cmds, p)
		}

		cmds = append(cmds, h.objects.MarkObjects()...)
		if drop := h.reports.TakeOrphans(); len(drop.Packs) > 0 {
			cmds = append(cmds, drop)
		}

		for _, cmd := range cmds {
			if ctx.Err() != nil {
				return
			}
			if _, err := h.raft.Propose(cmd); err != nil {
				h.log.Info("cannot commit a maintenance command", "kind", cmd.Kind(), "err", err)
				break
			}
		}
	}
}

func (h *Housekeeper) currentReport(nodeID string) members.Report {
	if !h.reports.IsReachable(nodeID) {
		return members.Report{}
	}
	return h.reports.Last(nodeID)
}

// prune deletes expired and lost points and releases wire packs, in at most prunesPerRound Raft
// entries.
func (h *Housekeeper) prune(ctx context.Context, walks retentionScans, selected pointFilter) error {
	for range prunesPerRound {
		cmd, more := h.planPrune(walks, selected)
		if len(cmd.Groups) == 0 || ctx.Err() != nil {
			return nil
		}
		if _, err := h.raft.Propose(cmd); err != nil || !more {
			return err
		}
	}
	return nil
}

// reassignments returns the commands that move groups towards their intended nodes. A joining node that has
// ingested a group becomes a replica, and a surplus replica leaves once the others have its
// content. A new replica may lack the newest points, because their wire packs are on a quorum of
// the others.
func (h *Housekeeper) reassignments() []meta.Command {
	var cmds []meta.Command
	h.raft.Read(func(s *meta.State) {
		nodes := members.NodeIDs(s)
		for _, g := range s.Groups() {
			if len(cmds) == proposalsMax {
				return
			}
			if p := h.reassignment(s, g, nodes); p != nil {
				cmds = append(cmds, p)
			}
		}
	})

	return cmds
}

func (h *Housekeeper) reassignment(s *meta.State, g meta.Group, nodes map[string]string) *meta.Assign {
	if p := s.SurplusRemoval(g.ID); p != nil {
		if h.reports.QuorumVerified(g.ID, p.After, nodes) < g.Assigned || h.reports.CountUnavailable(s, g, p.After) > 0 {
			return nil
		}
		return p
	}

	for _, name := range g.Joining {
		if at := h.reports.Verified(nodes[name], g.ID); at >= g.Released && at+promotionLag >= g.Number {
			return s.Promotion(g.ID, name)
		}
	}

	return nil
}

// planPrune decides what to delete and release. more is true if not everything fit in the entry.
func (h *Housekeeper) planPrune(walks retentionScans, selected pointFilter) (cmd *meta.Prune, more bool) {
	cmd = &meta.Prune{}
	budget := deletesPerEntry
	h.raft.Read(func(s *meta.State) {
		nodes := members.NodeIDs(s)
		for _, g := range s.Groups() {
			t := meta.PruneGroup{Group: g.ID}
			if r := h.releasable(g, nodes); r > g.Released {
				t.Release = r
			}

			t.Delete = walks.excess(s, g, budget, func(number uint64) bool { return selected(g.ID, number) || h.reports.PointInUse(g.ID, number) })
			if len(t.Delete) == 0 { // a point that every replica has skipped can never be read
				skipped := s.Prunable(g.ID, h.reports.Readability(s, g.ID).SkippedPoints(s.PointsOf(g.ID)))
				t.Delete = skipped[:min(len(skipped), budget)]
			}

			budget -= len(t.Delete)
			if t.Release > 0 || len(t.Delete) > 0 {
				cmd.Groups = append(cmd.Groups, t)
			}
		}
	})

	return cmd, budget == 0
}
