package assembly

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// expiryMin is the shortest time after which a deleted volume expires, less a day for the
// difference of the clocks. The removal of older parts causes no alert.
const expiryMin = 6 * 24 * time.Hour

// TrimJournal implements rpc.JournalServer.
func (s *Service) TrimJournal(ctx context.Context, r *rpc.TrimJournalRequest) (*rpc.TrimJournalReply, error) {
	if port.Forwarded(ctx) {
		return s.local.trim(ctx, r)
	}

	group, nodes, err := s.nodesOf(ctx, r.GetGroup())
	if err != nil {
		return nil, err
	}

	granted, err := s.grantTrim(ctx, group, r)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	trim := method[*rpc.TrimJournalRequest, *rpc.TrimJournalReply]{s.local.trim, rpc.JournalClient.TrimJournal}
	replies, errs := make([]*rpc.TrimJournalReply, len(nodes)), make([]error, len(nodes))
	var asking sync.WaitGroup
	for i, node := range nodes {
		asking.Go(func() { replies[i], errs[i] = trim.ask(ctx, s, node, granted) })
	}
	asking.Wait()

	// No node learns of the removal later, so the caller must repeat it for one that was away.
	needsAll := !r.GetDryRun() || r.GetBegunBefore() != 0
	out := &rpc.TrimJournalReply{}
	for i, reply := range replies {
		if err := errs[i]; err != nil && needsAll {
			return nil, fmt.Errorf("%w: node %s has not answered about its journal; try again when it is online: %s",
				rpc.ErrInUse, nodes[i].Name, err.Error())
		}

		if from := reply.GetFrom(); from != 0 {
			out.From = min(cmp.Or(out.From, from), from)
		}
		out.Until = max(out.Until, reply.GetUntil())
		out.Bytes = max(out.Bytes, reply.GetBytes())
		out.Protected = out.Protected || reply.GetProtected()
	}

	out.Changed = !r.GetDryRun() && out.From != 0
	return out, nil
}

// grantTrim returns the request for the nodes, limited to the parts that the caller may remove.
func (s *Service) grantTrim(ctx context.Context, group ident.GroupID,
	r *rpc.TrimJournalRequest) (*rpc.TrimJournalRequest, error) {
	role := port.Caller(ctx).Role
	if r.GetUnretained() && role != rights.Node {
		return nil, fmt.Errorf("%w: a journal can be thinned only on a provider node's own computer", rpc.ErrBadRequest)
	}
	if !r.GetDryRun() && r.GetBegunBefore() > s.now().Add(-expiryMin).UnixNano() {
		return nil, fmt.Errorf("%w: a deleted volume stays in the journal for at least a week", rpc.ErrBadRequest)
	}

	granted := proto.CloneOf(r)
	granted.Through = math.MaxUint64
	s.raft.Read(func(st *meta.State) {
		if role != rights.Gateway || st.MinimumDays() == 0 {
			return
		}

		granted.Deleted = nil // such a deletion leaves the journal as it is
		if r.GetBegunBefore() != 0 {
			granted.Through = st.PointsOf(group).OlderThanMinimum()
		}
	})

	return granted, nil
}

func (l local) trim(_ context.Context, r *rpc.TrimJournalRequest) (*rpc.TrimJournalReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}

	trim := replica.JournalTrim{
		BegunBefore: r.GetBegunBefore(),
		Unretained:  r.GetUnretained(),
		Bases:       r.GetDeleted(),
		Through:     r.GetThrough(),
		DryRun:      r.GetDryRun(),
	}
	if r.KeepSeconds != nil {
		trim.Length = new(time.Duration(r.GetKeepSeconds()) * time.Second)
	}

	part, err := l.journals.TrimJournal(group, trim)
	reply := &rpc.TrimJournalReply{
		From:      part.From,
		Until:     part.Until,
		Bytes:     uint64(part.Bytes),
		Protected: part.Protected,
	}
	return reply, err
}
