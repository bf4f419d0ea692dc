package status

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
)

// addJournal adds a node's journal to its report on a group.
func addJournal(m *peer.GroupReport, node string, usage replica.JournalUsage) {
	m.JournalSince = usage.Since
	m.JournalBytes = uint64(usage.Bytes + usage.PointBytes)

	for _, loss := range usage.Losses {
		encoded, _ := proto.Marshal(&rpc.JournalLoss{ // fails only for a string that is not UTF-8
			Node:  node,
			Cause: loss.Cause.String(),
			Time:  loss.Time,
			From:  loss.From,
			Until: loss.Until,
		})
		m.JournalLosses = append(m.JournalLosses, encoded)
	}
}

// journalsIn returns, for each group, the reports of the nodes that have or have lost a journal.
func journalsIn(reports []*peer.ReportReply) map[ident.GroupID][]*peer.GroupReport {
	journals := map[ident.GroupID][]*peer.GroupReport{}
	for _, r := range reports {
		for _, g := range r.GetGroups() {
			id, err := rpc.ToGroup(g.GetGroup())
			hasJournal := g.GetJournalSince() != 0 || len(g.GetJournalLosses()) > 0
			if err == nil && hasJournal {
				journals[id] = append(journals[id], g)
			}
		}
	}

	return journals
}

// describeJournals adds the longest reach, the largest size and the losses of a group's journals.
func describeJournals(kept *rpc.Kept, journals []*peer.GroupReport) {
	for _, journal := range journals {
		if since := journal.GetJournalSince(); since != 0 {
			kept.JournalSince = min(cmp.Or(kept.JournalSince, since), since)
		}
		kept.JournalBytes = max(kept.JournalBytes, journal.GetJournalBytes())

		for _, encoded := range journal.GetJournalLosses() {
			loss := &rpc.JournalLoss{}
			if proto.Unmarshal(encoded, loss) != nil {
				continue
			}

			// A deletion reaches every node, but one of an earlier release does not report it.
			hasPart := func(other *peer.GroupReport) bool {
				reaches := loss.GetFrom() == 0 || other.GetJournalSince() <= loss.GetFrom()
				return len(other.GetJournalLosses()) == 0 && reaches
			}
			loss.Elsewhere = loss.GetCause() != "deletion" && slices.ContainsFunc(journals, hasPart)
			kept.JournalLosses = append(kept.JournalLosses, loss)
		}
	}
}
