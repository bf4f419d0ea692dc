package cluster

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/pointtime"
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
	selector.now = func() time.Time { return time.Unix(3, 0) }
	got, err := selector.run(t.Context())
	if err != nil || got.Point.GetNumber() != 2 {
		t.Errorf("the time selects %v, %v", got.Point, err)
	}
}

func TestCoverageIsCompleteOnlyIfThatIsKnown(t *testing.T) {
	const second = int64(time.Second)
	selector := pointSelector{q: TimeQuery{Time: time.Unix(5, 0)}}
	for name, c := range map[string]struct {
		sequel *rpc.Sequel
		want   string
	}{
		"idle":             {&rpc.Sequel{Number: 2, UnchangedUntil: 6 * second, ChangedBy: 6 * second}, api.CoverageComplete},
		"merged epochs":    {&rpc.Sequel{Number: 2, UnchangedUntil: 3 * second, ChangedBy: 3 * second}, api.CoverageMissing},
		"clocks differ":    {&rpc.Sequel{Number: 2, UnchangedUntil: 3 * second, ChangedBy: 8 * second}, api.CoverageUnknown},
		"older journal":    {&rpc.Sequel{Number: 2, ChangedBy: 9 * second}, api.CoverageUnknown},
		"older leader":     {nil, api.CoverageUnknown},
		"of another point": {&rpc.Sequel{Number: 3, UnchangedUntil: 6 * second}, api.CoverageUnknown},
	} {
		found := findings{nearest: pointOfSecond(2), later: pointOfSecond(9), reply: &rpc.FindInJournalReply{Sequel: c.sequel}}
		if got := selector.coverage(found, found.nearest); got.State != c.want || got.Next.Unix() != 9 {
			t.Errorf("%s: %+v, want %s", name, got, c.want)
		}
	}
}

func TestOnlyALastingDifferenceOfTheClocksIsReported(t *testing.T) {
	own := time.Unix(1000, 0)
	for name, c := range map[string]struct {
		took, leader time.Duration
		polls        int
		want         int64
	}{
		"behind":    {0, 30 * time.Second, lastingPolls, -30},
		"ahead":     {0, -3 * time.Second, lastingPolls, 3},
		"briefly":   {0, 30 * time.Second, lastingPolls - 1, 0},
		"slow link": {9 * time.Second, 8 * time.Second, lastingPolls, 0},
	} {
		var d clockDifference
		for range c.polls {
			d.observe(own, own.Add(c.took), own.Add(c.leader).UnixNano())
		}
		if got := d.lastingSeconds(); got != c.want {
			t.Errorf("%s: %d seconds ahead, want %d", name, got, c.want)
		}
	}
}

func TestClusterTimeFollowsTheLeaderBeyondTheTolerance(t *testing.T) {
	shown := time.Unix(1000, 0)
	for name, c := range map[string]struct{ own, took, want time.Duration }{
		"fast":      {30 * time.Second, 0, 30 * time.Second},
		"slow":      {-30 * time.Second, 0, -30 * time.Second},
		"close":     {time.Second, 0, 0},
		"slow link": {4 * time.Second, 3 * time.Second, 0},
	} {
		leader := leaderClock{shown: shown, took: c.took}
		if got := leader.ahead(shown.Add(time.Minute+c.own), time.Minute); got != c.want {
			t.Errorf("%s: %v ahead, want %v", name, got, c.want)
		}
	}
}

func TestTimeIsInTheFutureOnlyByBothClocks(t *testing.T) {
	for clocks, refused := range map[[2]int64]bool{{1, 3}: false, {3, 1}: false, {1, 1}: true} {
		leader := &pruningLeader{}
		selector := pointSelector{calls: leader, journal: leader, q: TimeQuery{Time: time.Unix(2, 0)}}
		selector.now = func() time.Time { return time.Unix(clocks[0], 0) }
		selector.clusterNow = time.Unix(clocks[1], 0)

		if _, err := selector.run(t.Context()); (err != nil) != refused {
			t.Errorf("with the gateway's and the cluster's clock at %v: %v", clocks, err)
		}
	}
}

func TestAnswerWarnsIfTheGatewayIsAhead(t *testing.T) {
	for name, c := range map[string]struct {
		sealed int64 // the second of the point by the gateway's clock
		now    time.Duration
		warns  bool
	}{
		"at the point":     {22, 0, true},
		"at present":       {2, 20 * time.Second, true},
		"older leader":     {0, 20 * time.Second, true},
		"behind":           {1, -20 * time.Second, false},
		"within tolerance": {3, 0, false},
	} {
		point := pointOfSecond(2)
		point.GatewayTime = c.sealed * int64(time.Second)
		idle := &rpc.Sequel{Number: 2, UnchangedUntil: int64(6 * time.Second), ChangedBy: int64(6 * time.Second)}
		selector := pointSelector{q: TimeQuery{Time: time.Unix(5, 0)}, gatewayAhead: c.now}

		got := selector.coverage(findings{nearest: point, reply: &rpc.FindInJournalReply{Sequel: idle}}, point)
		answer := pointtime.Answer(got.Point, got.Asked, got)
		byGateway := pointtime.Zoned(time.Unix(cmp.Or(c.sealed, 22), 0)) + " by the gateway's"
		if strings.Contains(answer, byGateway) != c.warns || strings.Contains(answer, "nothing changed") == c.warns {
			t.Errorf("%s: %s", name, answer)
		}
	}
}
