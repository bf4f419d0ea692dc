package members

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
)

// VoterGoneAfter is how long a voter may be silent before a node that only follows takes its vote. Groups are not moved
// for that: the node may come back with its content.
const VoterGoneAfter = 5 * time.Minute

// suffrage is a change of who votes.
type suffrage struct {
	promote, demote raft.ServerID
}

// nextSuffrage decides who should vote. Members beyond votersMax only follow; when a voter has been silent for goneAfter
// and a follower answers, the vote passes to that. silent tells how long a member has not answered, -1: it answers.
func nextSuffrage(members []raft.Server, votersMax int, goneAfter time.Duration, silent func(raft.ServerID) time.Duration) suffrage {
	voters := 0
	var gone, ready raft.ServerID
	for _, m := range members {
		quiet := silent(m.ID)
		switch {
		case m.Suffrage == raft.Voter:
			voters++
			if quiet >= goneAfter {
				gone = m.ID
			}
		case quiet < 0:
			ready = m.ID
		}
	}
	switch {
	case ready == "":
		return suffrage{}
	case voters < votersMax:
		return suffrage{promote: ready}
	default:
		return suffrage{demote: gone} // its vote is given away in the next round
	}
}

// passVotes makes one change of who votes, if one is due.
func (ms *Membership) passVotes() error {
	now := ms.reports.clock()
	members := ms.raft.Members()
	due := nextSuffrage(members, votersMax, ms.opt.VoterGoneAfter, func(id raft.ServerID) time.Duration {
		return ms.reports.silence(string(id), now)
	})
	for _, m := range members {
		var f raft.IndexFuture
		switch m.ID {
		case due.promote:
			f = ms.raft.Core().AddVoter(m.ID, m.Address, 0, consensus.ProposeTimeout)
		case due.demote:
			f = ms.raft.Core().DemoteVoter(m.ID, 0, consensus.ProposeTimeout)
		default:
			continue
		}
		if err := f.Error(); err != nil {
			return fmt.Errorf("vote of %s: %w", m.ID, err)
		}
		ms.log.Info("votes have changed", "promoted", due.promote, "demoted", due.demote)
	}
	return nil
}
