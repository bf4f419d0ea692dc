package members

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// Feature levels of the metadata. A level determines which commands a node can apply. A node stops
// at an unknown command, so the leader proposes the commands of a level only when all members
// support it. Package meta has the higher levels.
const (
	LevelLocks = 5 // locks, per-minute retention, time shifts, certificate rights; enabled by meta.Upgrade

	Level = meta.LevelKeyed // the level of this build

	// automaticLevel is the highest level that the leader enables as soon as the members support it.
	// The next one comes with the leaf key.
	automaticLevel = meta.LevelJournal
)

// OldKeepLast is the number of points that the default rule keeps in clusters below LevelLocks.
const OldKeepLast = 24

// Levels tells the leader which commands and formats all members support, and enables new feature
// levels. It has no state of its own.
type Levels struct {
	raft        *consensus.Server
	reports     *Reports
	keepLastSet bool
	newLeafKey  leaf.Key // proposed if the cluster has no key
}

// GroupFormat returns the highest wire format version that a gateway may send: the highest that
// every member that has reported can decode. All members count, because a group may move to any of
// them during the session.
func (l *Levels) GroupFormat(ctx context.Context) uint32 {
	l.reports.collectIfMissing(ctx)
	format := uint32(FormatMax)
	for _, node := range l.raft.Nodes() {
		if have, ok := l.reports.formatOf(node.ID); ok && node.ID != l.raft.ID() {
			format = min(format, have)
		}
	}
	return format
}

// FormatMax is the highest wire format version that this build decodes.
const FormatMax = codec.FrameType

// DefaultRule is the default retention rule, which reaches back a full week. That takes nine daily
// points, because today counts as one day and only the last point of the oldest day is kept.
var DefaultRule = meta.Rule{Last: 120, Minutely: 60, Hourly: 24, Daily: 9}

// upgrade enables the highest level that all members are known to support. If a member holds the
// level below want, it returns rpc.ErrTooOld with that member's name. An unreachable member counts
// as old, because an old build would stop when it came back. Only the leader may call upgrade.
func (l *Levels) upgrade(want uint32) (err error) {
	have, rule := consensus.Try(l.raft, func(s *meta.State) (uint32, meta.Rule) { return s.Level(), s.DefaultRule() })
	if have >= want {
		return nil
	}

	cmd, chosen := &meta.Upgrade{Level: automaticLevel}, l.keepLastSet || have >= LevelLocks || rule != meta.Rule{Last: OldKeepLast}
	for _, node := range l.raft.Nodes() {
		if node.ID == l.raft.ID() {
			continue
		}
		r := l.reports.Last(node.ID)
		if l.reports.IsUnreachable(node.ID) {
			r.level = 0
		}
		if r.level < want {
			err = fmt.Errorf("%w: node %s has not reported that it supports metadata level %d", rpc.ErrTooOld, node.Name, want)
		}
		cmd.Level, chosen = min(cmd.Level, r.level), chosen || r.keepLastSet
	}

	if cmd.Level < LevelLocks || cmd.Level <= have {
		return err
	}
	if !chosen {
		cmd.Default = DefaultRule
	}

	_, failed := l.raft.Propose(cmd)
	return cmp.Or(failed, err)
}

// EnableJournal enables meta.LevelJournal even if a member has been unreachable since the upgrade,
// because a recovery may need the journal while a site is lost. Only the leader may call it.
func (l *Levels) EnableJournal() error {
	if consensus.View(l.raft, (*meta.State).Level) >= meta.LevelJournal {
		return nil
	}
	if err := l.CheckJournal(); err != nil {
		return err
	}
	_, err := l.raft.Propose(&meta.Upgrade{Level: meta.LevelJournal})
	return err
}

// CheckJournal returns the error with which EnableJournal would refuse.
func (l *Levels) CheckJournal() error {
	if consensus.View(l.raft, (*meta.State).Level) < meta.LevelServing {
		return fmt.Errorf("%w: not all nodes have reported that they support metadata level %d", rpc.ErrTooOld, meta.LevelServing)
	}
	return nil
}

// RequireEnabled enables level want, which must lie between LevelLocks and automaticLevel, or
// returns an error if that is not possible yet. Only the leader may call it.
func (l *Levels) RequireEnabled(ctx context.Context, want uint32) error {
	if consensus.View(l.raft, (*meta.State).Level) < want {
		l.reports.Collect(ctx)
	}
	return l.upgrade(want)
}
