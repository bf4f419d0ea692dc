package members

import (
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
)

// VoterGoneAfter is how long a voter may be unreachable before a non-voter is promoted in its
// place. Its groups are not moved, because the node may come back with its data.
const VoterGoneAfter = 5 * time.Minute

// voterChange is a change to the set of voters.
type voterChange struct {
	promote, demote raft.ServerID
}

// nextVoterChange decides the next change to the voters. Members beyond votersMax are non-voters.
// If a voter has been unreachable for goneAfter and a non-voter is reachable, they swap roles.
// silent returns how long a member has been unreachable, or -1 if it is reachable.
func nextVoterChange(members []raft.Server, votersMax int, goneAfter time.Duration, silent func(raft.ServerID) time.Duration) voterChange {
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
		return voterChange{}
	case voters < votersMax:
		return voterChange{promote: ready}
	default:
		return voterChange{demote: gone} // the non-voter is promoted in the next round
	}
}

// adjustVoters makes one change to the set of voters, if one is due.
func (ms *Membership) adjustVoters() error {
	now := ms.reports.clock()
	members := ms.raft.Members()
	due := nextVoterChange(members, votersMax, ms.opt.VoterGoneAfter, func(id raft.ServerID) time.Duration {
		return ms.reports.unreachableFor(string(id), now)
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
