package cluster

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/rpc"
)

// pruningLeader lists three points, and deletes the second one between the first list and the first
// search of the journal.
type pruningLeader struct {
	rpc.ProviderClient
	rpc.JournalClient
	deleted bool
}

func pointOfSecond(n uint64) *rpc.PointInfo {
	return &rpc.PointInfo{Number: n, Time: int64(n) * int64(time.Second), Verified: true}
}

func (l *pruningLeader) Points(context.Context, *rpc.PointsRequest, ...grpc.CallOption) (*rpc.PointsReply, error) {
	points := []*rpc.PointInfo{pointOfSecond(1), pointOfSecond(2), pointOfSecond(3)}
	if l.deleted {
		points = []*rpc.PointInfo{pointOfSecond(1), pointOfSecond(3)}
	}
	return &rpc.PointsReply{Points: points, Newest: 3}, nil
}

func (l *pruningLeader) FindInJournal(_ context.Context, r *rpc.JournalRequest, _ ...grpc.CallOption) (*rpc.FindInJournalReply, error) {
	l.deleted = true
	if r.GetAbove() == 2 {
		return nil, fmt.Errorf("%w: point number 2", rpc.ErrUnknown)
	}
	return &rpc.FindInJournalReply{Point: &rpc.JournalPoint{Number: 2}}, nil
}

func (l *pruningLeader) AssemblePoint(context.Context, *rpc.JournalRequest, ...grpc.CallOption) (*rpc.AssemblePointReply, error) {
	return &rpc.AssemblePointReply{Assembled: pointOfSecond(2)}, nil
}

func TestTimeSelectsAPointThatRetentionIsDeleting(t *testing.T) {
	leader := &pruningLeader{}
	selector := pointSelector{calls: leader, journal: leader, q: TimeQuery{Time: time.Unix(2, 0)}}
	got, err := selector.run(t.Context(), time.Unix(3, 0))
	if err != nil || got.Point.GetNumber() != 2 {
		t.Errorf("the time selects %v, %v", got.Point, err)
	}
}
