package commit

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// conversionFillMax is the percentage of a disk or a quota that a piece may fill. It is below
	// the 90 % at which the journal is shortened.
	conversionFillMax = 88

	// failoverSettles is how long a group is not converted after its failover. A machine may stay at
	// the standby site for good, so the conversion cannot wait for the failback.
	failoverSettles = 24 * time.Hour
)

func (s *SessionService) leafKeyOf(group ident.GroupID) leaf.Key {
	return consensus.View(s.raft, func(st *meta.State) leaf.Key { return st.LeafKeyOf(group) })
}

// AdmitConversion implements rpc.ProviderServer.
func (s *SessionService) AdmitConversion(ctx context.Context, r *rpc.AdmitConversionRequest) (*rpc.AdmitConversionReply, error) {
	id, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}
	if err := s.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	err = consensus.View(s.raft, func(st *meta.State) error { return st.CheckTerm(id, r.GetTerm()) })
	if err != nil {
		return nil, s.raft.ConfirmRefusal(err)
	}

	key := s.leafKeyOf(id)
	reply := &rpc.AdmitConversionReply{LeafKey: key.Bytes()}
	switch {
	case key.IsZero():
		reply.Refusal = consensus.View(s.raft, members.LeafKeyObstacle)
	case r.GetBytes() > 0:
		reply.Refusal = consensus.View(s.raft, func(st *meta.State) string {
			g, _ := st.Group(id) // a group that was deleted meanwhile cannot commit the piece
			return cmp.Or(s.conflictingOperation(st, g), s.capacityObstacle(st, g, uint64(r.GetBytes())))
		})
	}
	return reply, nil
}

// conflictingOperation describes an operation on the group that a piece would slow down, or
// returns "".
func (s *SessionService) conflictingOperation(st *meta.State, g meta.Group) string {
	machine := st.MachineRecord(g.ID)
	live := machine.GetLive()
	policy, _ := s.contacts.Of(g.GatewayName, 0).Report.PolicyOf(g.ID.UUID)
	switch {
	case s.packs.handovers.wanted(g.ID, g.Term):
		return "another gateway is taking the group over"
	case machine.GetWriter() != nil:
		return "a restore or failback is in progress"
	case policy.Migrating:
		return "a migration is in progress"
	case live != nil && !live.GetCutover() && s.now().Sub(time.Unix(0, live.GetSince())) < failoverSettles:
		return "the group was failed over less than a day ago"
	}
	return ""
}

// capacityObstacle says why the nodes of a group cannot store a piece of n bytes now, or returns "".
func (s *SessionService) capacityObstacle(st *meta.State, g meta.Group, n uint64) string {
	// A piece stores blocks of the group again, so it cannot add more than the group has.
	stored := s.reports.Stored(g.ID)
	if stored > 0 {
		n = min(n, stored)
	}
	if overfills(stored, n, st.QuotaOf(g.ID)) {
		return fmt.Sprintf("the group would use more than %d %% of its quota", conversionFillMax)
	}

	for _, node := range st.Members.All() {
		if !st.Follows(node.Name, g.ID) {
			continue
		}
		if !s.reports.IsReachable(node.ID) {
			return fmt.Sprintf("node %s is unreachable", node.Name)
		}
		if obstacle := nodeObstacle(s.reports.Last(node.ID), g.ID, n); obstacle != "" {
			return fmt.Sprintf("node %s %s", node.Name, obstacle)
		}
	}
	return ""
}

func nodeObstacle(r members.Report, group ident.GroupID, n uint64) string {
	reserved := uint64(reserve.Space{Size: int64(r.DiskBytes)}.Reserve())
	switch {
	case r.Lags(group):
		return "is behind with the group's recovery points"
	case r.BucketFails: // a piece that needs the bucket would hold up the later points
		return "cannot use the bucket"
	case overfills(r.DiskBytes-min(r.FreeBytes, r.DiskBytes), n, r.DiskBytes):
		return fmt.Sprintf("would be more than %d %% full", conversionFillMax)
	case r.Full || (r.DiskBytes > 0 && r.FreeBytes < reserved+n): // a small disk reaches its reserve first
		return "has too little free space"
	}
	return ""
}

// overfills reports whether n more bytes exceed conversionFillMax of capacity, which is 0 if it is
// unlimited or unknown.
func overfills(used, n, capacity uint64) bool {
	return capacity > 0 && used+n > capacity/100*conversionFillMax
}
