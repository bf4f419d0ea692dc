package points

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

func journalPart(r *rpc.TrimJournalReply) api.JournalPart {
	return api.JournalPart{
		From:  describe.Time(r.GetFrom()),
		Until: describe.Time(r.GetUntil()),
		Bytes: int64(r.GetBytes()),
	}
}

// PreviewSnapshotDeletion implements admin.Snapshots.
func (s *Catalog) PreviewSnapshotDeletion(ctx context.Context, group, point string) (api.JournalPart, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return api.JournalPart{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	id, _, err := s.groups.ID(ctx, group)
	if err != nil {
		return api.JournalPart{}, err
	}

	p, err := cluster.FindPoint(ctx, c.Calls, id.UUID[:], point)
	onlyLosesName := p.GetName() != "" && p.GetMinimumOnly()
	if err != nil || onlyLosesName {
		return api.JournalPart{}, err
	}

	// The result depends on the caller's role, so the preview calls as the deletion will.
	conn := s.cluster.Conn
	if s.deletesAsNode(ctx) {
		if conn, err = raftstore.DialAs(s.cluster.LocalNode); err != nil {
			return api.JournalPart{}, err
		}
		defer conn.Close()
	}

	request := &rpc.TrimJournalRequest{Group: id.UUID[:], DryRun: true, Deleted: []uint64{p.GetNumber()}}
	reply, err := rpc.NewJournalClient(conn).TrimJournal(ctx, request)
	return journalPart(reply), apierr.FromCluster(err)
}

// expireInJournal removes the parts of a group's journal that may contain a volume which was
// deleted before the given time, if that volume has expired. It reports whether such parts remain.
func (s *Catalog) expireInJournal(ctx context.Context, id ident.GroupID, deleted time.Time,
	expired bool) (remains bool, err error) {
	request := &rpc.TrimJournalRequest{Group: id.UUID[:], BegunBefore: deleted.UnixNano(), DryRun: true}
	found, err := rpc.NewJournalClient(s.cluster.Conn).TrimJournal(ctx, request)
	if err != nil {
		return true, err
	}
	if !expired || found.GetFrom() == 0 {
		return found.GetFrom() != 0 || found.GetProtected(), nil
	}

	request.DryRun = false
	removed, err := rpc.NewJournalClient(s.cluster.Conn).TrimJournal(ctx, request)
	return err != nil || removed.GetProtected(), err
}

// lossWatch holds the time of the latest reported removal from each journal. It outlasts the
// absence of a node, whose losses are missing from the status meanwhile.
type lossWatch map[lossKey]int64

type lossKey struct{ group, node, cause string }

// look publishes an event for each new removal from a group's journals. Those before started, the
// start of this process by the cluster's clock, are not repeated; the alert still shows them.
func (w lossWatch) look(g *rpc.GroupStatus, started time.Time, event func(level, kind, text string)) {
	for _, loss := range g.GetKept().GetJournalLosses() {
		key := lossKey{string(g.GetGroup()), loss.GetNode(), loss.GetCause()}
		known := w[key] == loss.GetTime() || loss.GetTime() < started.UnixNano()
		w[key] = loss.GetTime()

		text := describe.JournalLoss(loss).Text(g.GetGatewayName() + "/" + g.GetName())
		switch {
		case known:
		case describe.ShortensJournal(loss):
			event("warning", "journal.shortened", text)
		case loss.GetElsewhere():
			event("info", "journal.shortened", text+"; another node still has that part")
		default:
			event("info", "journal.shortened", text)
		}
	}
}
