package members

import (
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
)

// nextCleanup returns the name of the member that the autopilot should remove, or "" if there is
// none. It picks the member that has been unreachable the longest, among those past the grace
// period for which spare is true, provided that at least a.Keep members are reachable. silent
// returns how long a member has been unreachable, or -1 if it is reachable. spare reports whether
// other members have all of its data.
func nextCleanup(a meta.Autopilot, nodes []meta.Node, silent func(id string) time.Duration, spare func(name string) bool) string {
	if !a.Cleanup {
		return ""
	}

	answering := 0
	gone, longest := "", a.Grace-1
	for _, n := range nodes {
		quiet := silent(n.ID)
		if quiet < 0 {
			answering++
		}
		if quiet > longest && spare(n.Name) {
			gone, longest = n.Name, quiet
		}
	}

	if answering < int(a.Keep) {
		return ""
	}
	return gone
}

// CleanUp removes at most one unreachable member, if the autopilot is enabled. Its groups move to
// the other members.
func (ms *Membership) CleanUp() error {
	settings, nodes := consensus.Try(ms.raft, func(s *meta.State) (meta.Autopilot, []meta.Node) { return s.Members.Autopilot(), s.Members.All() })
	now := ms.reports.clock()
	gone := nextCleanup(settings, nodes, func(id string) time.Duration { return ms.reports.unreachableFor(id, now) }, ms.removable)
	if gone == "" {
		return nil
	}
	if err := ms.RemoveMember(gone); err != nil {
		return err
	}

	port.AuditDone(ms.ctx, ms.opt.Audit, port.Change{Role: "autopilot", Action: "remove", Target: gone})
	ms.log.Warn("an unreachable node was removed", "name", gone, "grace", settings.Grace)
	return nil
}

// removable reports whether a member can be removed without losing data. For each of its groups,
// another reachable replica must have verified the newest point, and no older point may exist only
// on this member. Otherwise it might hold the last copy of data whose other quorum members are
// gone, and it might still come back.
func (ms *Membership) removable(name string) bool {
	ok := true
	ms.raft.Read(func(s *meta.State) {
		nodes := NodeIDs(s)
		for _, g := range s.Groups() {
			if g.Points == 0 || !slices.Contains(g.Replicas, name) {
				continue
			}
			ok = ok && ms.checkNotSoleHolder(s, g, name) == nil && slices.ContainsFunc(g.Replicas, func(other string) bool {
				id := nodes[other]
				return other != name && ms.reports.IsReachable(id) && ms.reports.Verified(id, g.ID) >= g.Number
			})
		}
	})

	return ok
}
