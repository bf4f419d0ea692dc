package members

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
)

// Levels of the metadata: which commands a node applies. A node that meets a command that it does not know stops, so the
// leader proposes those of a level only when all members that answer have reached it.
const (
	levelTokens    = 1 // tokens and the autopilot
	LevelObjects   = 2 // objects of a bucket
	LevelQuotas    = 3 // quotas of groups
	LevelEncrypted = 4 // objects that are encrypted
	LevelLocks     = 5 // locks, minutes of rules, times of points, rights of certificates; in force by meta.Upgrade

	Level = meta.LevelDeltas // of this build; in force by meta.Upgrade too
)

// OldKeepLast is the default rule of clusters below LevelLocks.
const OldKeepLast = 24

// Levels tells the leader which commands and formats all members know, and puts a new level in force. It has no state beside theirs.
type Levels struct {
	raft        *consensus.Server
	reports     *Reports
	keepLastSet bool
}

// RequireLevel refuses what a member that answers could not apply.
func (l *Levels) RequireLevel(ctx context.Context, want uint32) error {
	l.reports.meet(ctx)
	for _, node := range l.raft.Nodes() {
		if have, ok := l.reports.LevelOf(node.ID); ok && node.ID != l.raft.ID() && have < want {
			return fmt.Errorf("%w: node %s applies level %d of the metadata, this takes level %d", rpc.ErrTooOld, node.Name, have, want)
		}
	}
	return nil
}

// GroupFormat returns the highest version of wire formats that a gateway may send: that all members decode, of those that
// have answered. All count, since a group may move to any of them while the session lasts.
func (l *Levels) GroupFormat(ctx context.Context) uint32 {
	l.reports.meet(ctx)
	format := uint32(FormatMax)
	for _, node := range l.raft.Nodes() {
		if have, ok := l.reports.formatOf(node.ID); ok && node.ID != l.raft.ID() {
			format = min(format, have)
		}
	}
	return format
}

// FormatMax is the highest version of wire formats that this build decodes.
const FormatMax = codec.FrameType

// DefaultRule reaches back a week. That takes nine days: today is one, and of the oldest only its last point is kept.
var DefaultRule = meta.Rule{Last: 120, Minutely: 60, Hourly: 24, Daily: 9}

// upgrade puts the highest level in force that all members are known to apply, and names by rpc.ErrTooOld one that keeps it below want.
// One that does not answer counts as old: it would stop when it comes back. For the leader.
func (l *Levels) upgrade(want uint32) (err error) {
	have, rule := consensus.Try(l.raft, func(s *meta.State) (uint32, meta.Rule) { return s.Level(), s.DefaultRule() })
	if have >= want {
		return nil
	}
	cmd, chosen := &meta.Upgrade{Level: Level}, l.keepLastSet || have >= LevelLocks || rule != meta.Rule{Last: OldKeepLast}
	for _, node := range l.raft.Nodes() {
		if node.ID == l.raft.ID() {
			continue
		}
		r := l.reports.Last(node.ID)
		if l.reports.Silent(node.ID) {
			r.level = 0
		}
		if r.level < want {
			err = fmt.Errorf("%w: node %s has not said that it applies level %d of the metadata", rpc.ErrTooOld, node.Name, want)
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

// RequireInForce refuses what takes a level, LevelLocks or a later one, while that can not be put in force. For the leader.
func (l *Levels) RequireInForce(ctx context.Context, want uint32) error {
	if consensus.View(l.raft, (*meta.State).Level) < want {
		l.reports.Collect(ctx)
	}
	return l.upgrade(want)
}
