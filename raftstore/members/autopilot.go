package members

import (
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
)

// nextCleanup returns the member that is to be removed because it is gone, "" if none: the one that has not answered for
// longest, at least for the grace time, and can be spared, as long as enough members that answer are left. silent tells how
// long a member has not answered, -1: it answers; spare, whether the others have what it has.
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

// CleanUp removes one member that is gone, if the operator wants that. What it had moves to the others.
func (ms *Membership) CleanUp() error {
	settings, nodes := consensus.Try(ms.raft, func(s *meta.State) (meta.Autopilot, []meta.Node) { return s.Members.Autopilot(), s.Members.All() })
	now := ms.reports.clock()
	gone := nextCleanup(settings, nodes, func(id string) time.Duration { return ms.reports.silence(id, now) }, ms.spare)
	if gone == "" {
		return nil
	}
	if err := ms.Expel(gone); err != nil {
		return err
	}
	port.NoteDone(ms.ctx, ms.opt.Audit, port.Change{Role: "autopilot", Action: "remove", Target: gone})
	ms.log.Warn("a node that did not answer was removed", "name", gone, "grace", settings.Grace)
	return nil
}

// spare reports whether some other replica that answers has verified the newest point of every group that a member has, and no older one is on it alone.
// What a quorum has stored may be on that member alone otherwise, once the rest of the quorum is gone, and it may come back.
func (ms *Membership) spare(name string) bool {
	ok := true
	ms.raft.Read(func(s *meta.State) {
		nodes := NodeIDs(s)
		for _, g := range s.Groups() {
			if g.Points == 0 || !slices.Contains(g.Replicas, name) {
				continue
			}
			ok = ok && ms.onlyAt(s, g, name) == nil && slices.ContainsFunc(g.Replicas, func(other string) bool {
				id := nodes[other]
				return other != name && ms.reports.Answers(id) && ms.reports.Verified(id, g.ID) >= g.Number
			})
		}
	})
	return ok
}
