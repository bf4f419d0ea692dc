package leader

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
)

const (
	// A replica leaves a node with less than freeLow of its disk free, for a node that keeps
	// freeHigh. The gap keeps it from returning.
	freeLow, freeHigh = 0.2, 0.3

	// settleTime lets compaction free the space of one move before the next is chosen.
	settleTime = 15 * time.Minute
)

// spaceBalancer moves replicas off the nodes that are short of space, one at a time.
type spaceBalancer struct {
	report func(nodeID string) members.Report // the zero Report for an unreachable node
	moving time.Time                          // when a move was last seen
}

// plan returns the command for the next move, or nil. A group without points moves at once, because
// nothing has to be copied. Otherwise, plan chooses the largest group that fits elsewhere.
func (b *spaceBalancer) plan(s *meta.State, now time.Time) (best *meta.Prefer) {
	nodes, replicas := s.Members.All(), int(s.Members.Replicas())
	if s.Level() < meta.LevelInventory || len(nodes) <= replicas {
		return nil
	}

	groups := s.Groups()
	moves := func(g meta.Group) bool { return len(g.Joining) > 0 || len(g.Replicas) != replicas }
	if slices.ContainsFunc(groups, moves) {
		b.moving = now
	}

	var largest uint64
	for _, from := range nodes {
		r := b.report(from.ID)
		if float64(r.FreeBytes) >= freeLow*float64(r.DiskBytes) {
			continue
		}

		for _, g := range movable(s, groups, from.Name) {
			cmd := b.replace(g, from.Name, nodes, r.Stored[g.ID])
			switch {
			case cmd == nil:
			case g.Number == 0:
				return cmd
			case r.Stored[g.ID] > largest && now.Sub(b.moving) >= settleTime:
				best, largest = cmd, r.Stored[g.ID]
			}
		}
	}

	return best
}

// movable returns the groups whose departure would free space on a node. A node always stores the
// groups of its standby disks.
func movable(s *meta.State, groups []meta.Group, node string) []meta.Group {
	stays := map[ident.GroupID]bool{}
	for _, d := range s.Disks.All() {
		stays[d.Group] = stays[d.Group] || d.Node == node
	}
	return slices.DeleteFunc(slices.Clone(groups), func(g meta.Group) bool { return stays[g.ID] || !slices.Contains(g.Replicas, node) })
}

// replace returns the command that moves a replica of size bytes to the node with the most free
// space, or nil if it fits nowhere.
func (b *spaceBalancer) replace(g meta.Group, from string, nodes []meta.Node, size uint64) (cmd *meta.Prefer) {
	var most uint64
	for _, to := range nodes {
		r := b.report(to.ID)
		if r.FreeBytes > most && float64(r.FreeBytes)-float64(size) >= freeHigh*float64(r.DiskBytes) && !slices.Contains(g.Replicas, to.Name) {
			cmd, most = &meta.Prefer{Group: g.ID, Nodes: slices.Clone(g.Replicas)}, r.FreeBytes
			cmd.Nodes[slices.Index(cmd.Nodes, from)] = to.Name
		}
	}
	return cmd
}
