package members

import (
	"context"
	"maps"
	"slices"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/target/release"
)

// No earlier release can read keyed leaves. The leader therefore creates the leaf key only when
// every node and every known gateway is online, and reports meta.LevelKeyed.

// NodeLevels returns the level that a member has reported. online is false if it does not answer.
type NodeLevels func(node meta.Node) (level uint32, online bool)

// LeafKeyObstacle names the first daemon that keeps the cluster from creating its leaf key. It
// returns "" if there is none, or if the cluster has a key.
func LeafKeyObstacle(s *meta.State, levels NodeLevels, contacts *contact.Tracker) string {
	if !s.LeafKey().IsZero() {
		return ""
	}

	for _, node := range s.Members.All() {
		level, online := levels(node)
		if obstacle := upgradeObstacle("node "+node.Name, level, online); obstacle != "" {
			return obstacle
		}
	}

	for _, name := range knownGateways(s) {
		last := contacts.Of(name, 0)
		if obstacle := upgradeObstacle("gateway "+name, last.Level(), last.State == contact.Online); obstacle != "" {
			return obstacle
		}
	}
	return ""
}

func upgradeObstacle(daemon string, level uint32, online bool) string {
	switch {
	case !online:
		return daemon + " is unreachable"
	case level < meta.LevelKeyed:
		return release.NotUpgraded(daemon)
	}
	return ""
}

// knownGateways returns the sorted names of the gateways that have a host record or write to a
// group, unless they are revoked.
func knownGateways(s *meta.State) []string {
	names := map[string]bool{}
	for _, host := range s.HostRecords() {
		if host.GetRole() == rights.Gateway {
			names[host.GetName()] = true
		}
	}
	for _, g := range s.Groups() {
		if g.GatewayName != "" && !s.HasNoWriter(g.ID) {
			names[g.GatewayName] = true
		}
	}

	return slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool {
		return s.Roster().Banned(meta.Subject{Role: rights.Gateway, Name: name})
	})
}

// LeafKeyObstacle is like the function of that name, according to the leader's latest reports.
func (l *Levels) LeafKeyObstacle() string {
	levels := func(node meta.Node) (uint32, bool) {
		return l.reports.Last(node.ID).level, l.reports.IsReachable(node.ID)
	}
	return consensus.View(l.raft, func(s *meta.State) string { return LeafKeyObstacle(s, levels, l.reports.contacts) })
}

// BeforeSession creates the leaf key of a cluster that has no group yet, so that its first volumes
// need no conversion. ctx is that of the gateway's call. Only the leader may call BeforeSession.
func (l *Levels) BeforeSession(ctx context.Context, gateway string) error {
	isNew := consensus.View(l.raft, func(s *meta.State) bool { return s.LeafKey().IsZero() && s.GroupCount() == 0 })
	if !isNew || !release.Greeted(ctx) {
		return nil
	}

	// The gateway may not have sent its first report yet. Its greeting then stands for the report.
	l.reports.Collect(ctx)
	if last := l.reports.contacts.Of(gateway, 0); last.Report != nil && last.Level() < meta.LevelKeyed {
		return nil
	}
	return l.createLeafKey()
}

// maintainLeafKey creates the leaf key when the upgrade is complete. A cluster that knows no gateway
// waits, because its first one may run the previous release.
func (l *Levels) maintainLeafKey() error {
	if !consensus.View(l.raft, func(s *meta.State) bool { return s.LeafKey().IsZero() && len(knownGateways(s)) > 0 }) {
		return nil
	}
	return l.createLeafKey()
}

// createLeafKey does nothing while there is an obstacle.
func (l *Levels) createLeafKey() error {
	if l.LeafKeyObstacle() != "" {
		return nil
	}
	if err := l.upgrade(automaticLevel); err != nil { // it may also set the default rule
		return err
	}
	if _, err := l.raft.Propose(&meta.SetLeafKey{Key: l.newLeafKey}); err != nil {
		return err
	}

	l.reports.log.Info("the cluster has its leaf key, and no daemon can return to an earlier release",
		"fingerprint", consensus.View(l.raft, (*meta.State).LeafKey))
	return nil
}
