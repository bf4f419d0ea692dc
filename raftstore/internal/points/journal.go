package points

import (
	"context"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
)

// grantedJournal returns the length of the journal that a group gets if the caller asks for the
// given seconds.
//
// A gateway cannot shorten the journal within the minimum retention. Its rule keeps that part
// instead of being refused, because a rule that names no journal asks for none.
func (s *PointService) grantedJournal(ctx context.Context, group ident.GroupID, seconds uint32) time.Duration {
	asked := time.Duration(seconds) * time.Second
	if port.Caller(ctx).Role != rights.Gateway {
		return asked
	}
	protected := consensus.View(s.raft, func(st *meta.State) time.Duration {
		return min(st.JournalOf(group), time.Duration(st.MinimumDays())*24*time.Hour)
	})
	if protected <= asked || s.levels.CheckJournal() != nil {
		return asked
	}
	return protected
}

func (s *PointService) setJournalRule(ctx context.Context, rule meta.SetRule, journal time.Duration) error {
	seconds := uint32(journal / time.Second)
	if err := meta.CheckJournalLength(seconds); err != nil {
		return err
	}
	if err := s.levels.EnableJournal(); err != nil {
		return err
	}
	_, err := s.raft.Propose(&meta.SetJournalRule{SetMinuteRule: meta.SetMinuteRule{SetRule: rule}, Seconds: seconds})
	return err
}

// preparePrune lets a Prune stand in for a deletion. It returns the error of the deletion, or
// removes the names of its points, because a Prune skips snapshots.
func (s *PointService) preparePrune(deletion *meta.DeletePoints) error {
	if err := consensus.View(s.raft, deletion.Check); err != nil {
		return err
	}

	for _, p := range deletion.Points {
		entry, err := consensus.Try(s.raft, func(st *meta.State) (meta.Entry, error) { return st.Find(p) })
		if err != nil || entry.Name == "" { // retention may have deleted the point meanwhile
			continue
		}
		if _, err := s.raft.Propose(&meta.NamePoint{Point: p}); err != nil {
			return err
		}
	}

	return nil
}
