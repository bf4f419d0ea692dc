package members

import (
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
)

// LeafKeyObstacle says why the cluster has no leaf key. It returns "" if the cluster has one.
func LeafKeyObstacle(s *meta.State) string {
	switch {
	case !s.LeafKey().IsZero():
		return ""
	case s.Level() < automaticLevel:
		return "not every node has been online since the upgrade"
	}
	return "the leader has not created the key yet"
}

// EnsureLeafKey creates the cluster's leaf key if it has none. The key enables meta.LevelKeyed, so it
// waits for the lower levels, whose command also sets the default rule. Only the leader may call it.
func (l *Levels) EnsureLeafKey() error {
	isDue := consensus.View(l.raft, func(s *meta.State) bool { return s.LeafKey().IsZero() && s.Level() >= automaticLevel })
	if !isDue {
		return nil
	}
	if _, err := l.raft.Propose(&meta.SetLeafKey{Key: l.newLeafKey}); err != nil {
		return err
	}

	l.reports.log.Info("the cluster has its leaf key", "fingerprint", consensus.View(l.raft, (*meta.State).LeafKey))
	return nil
}

// maintainLeafKey gives the key to a cluster whose groups were created without one. A new cluster
// gets it with its first session.
func (l *Levels) maintainLeafKey() error {
	if consensus.View(l.raft, (*meta.State).GroupCount) == 0 {
		return nil
	}
	return l.EnsureLeafKey()
}
