package cluster

import (
	"context"
	"errors"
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
	return &rpc.AssemblePointReply{Point: &rpc.JournalPoint{Number: 2}, Assembled: pointOfSecond(2)}, nil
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

// journalLeader has a point for each of the seconds 1 to 100, and stores every 40th from the first.
type journalLeader struct {
	rpc.ProviderClient
	rpc.JournalClient
	ahead func(second uint64) time.Duration // of the gateway's clock
	lost  uint64                            // an assembly finds that the journal lacks the points from this one on
}

func (l *journalLeader) point(n uint64) *rpc.PointInfo {
	p := pointOfSecond(n)
	p.GatewayTime = p.Time + int64(l.ahead(n))
	return p
}

func (l *journalLeader) Points(context.Context, *rpc.PointsRequest, ...grpc.CallOption) (*rpc.PointsReply, error) {
	return &rpc.PointsReply{Points: []*rpc.PointInfo{l.point(1), l.point(41), l.point(81)}, Newest: 81}, nil
}

func (l *journalLeader) FindInJournal(_ context.Context, r *rpc.JournalRequest, _ ...grpc.CallOption) (*rpc.FindInJournalReply, error) {
	n := min(uint64(r.GetTime()/int64(time.Second)), 100)
	selected := max(n, r.GetAbove())
	reply := &rpc.FindInJournalReply{Sequel: &rpc.Sequel{Number: selected, Next: pointOfSecond(selected + 1).Time}}
	if p := l.point(n); n > r.GetAbove() {
		reply.Point = &rpc.JournalPoint{Number: n, Time: p.Time, GatewayTime: p.GatewayTime}
	}
	return reply, nil
}

func (l *journalLeader) AssemblePoint(_ context.Context, r *rpc.JournalRequest, _ ...grpc.CallOption) (*rpc.AssemblePointReply, error) {
	n := min(uint64(r.GetTime()/int64(time.Second)), l.lost-1)
	if n <= r.GetAbove() {
		return &rpc.AssemblePointReply{}, nil
	}
	return &rpc.AssemblePointReply{Point: &rpc.JournalPoint{Number: n}, Assembled: l.point(n)}, nil
}

func (l *journalLeader) selectPoint(t *testing.T, q TimeQuery) (Selected, error) {
	return pointSelector{calls: l, journal: l, q: q, now: time.Now}.run(t.Context())
}

func TestTimeSelectsNothingLaterByEitherClock(t *testing.T) {
	between := func(first, last uint64, ahead time.Duration) func(uint64) time.Duration {
		return func(second uint64) time.Duration {
			if second < first || second > last {
				return 0
			}
			return ahead
		}
	}

	sixty := TimeQuery{Time: time.Unix(60, 0)}
	for name, c := range map[string]struct {
		ahead func(uint64) time.Duration
		query TimeQuery
		want  uint64 // 0: none
		notes bool
	}{
		"slow node":            {between(1, 100, 30*time.Second), sixty, 30, true},
		"a jump ahead":         {between(50, 100, time.Hour), sixty, 49, true},
		"corrected since":      {between(30, 50, time.Hour), sixty, 60, false},
		"slow gateway":         {between(1, 100, -20*time.Second), sixty, 60, false},
		"within the tolerance": {between(1, 100, time.Second), sixty, 60, false},
		"always far ahead":     {between(1, 100, time.Hour), sixty, 0, false},
		"a search":             {between(1, 100, time.Hour), TimeQuery{Time: sixty.Time, ClusterClock: true}, 60, true},
		"a mistyped century":   {between(1, 100, 0), TimeQuery{Time: time.Date(1500, 1, 1, 0, 0, 0, 0, time.UTC)}, 0, false},
	} {
		leader := &journalLeader{ahead: c.ahead, lost: 101}
		got, err := leader.selectPoint(t, c.query)
		if got.Point.GetNumber() != c.want || errors.Is(err, api.ErrNotFound) != (c.want == 0) {
			t.Errorf("%s: the time selects %v, %v; want point %d", name, got.Point, err, c.want)
		}
		if err != nil {
			continue
		}

		answer := pointtime.Answer(got.Coverage.Point, got.Coverage.Asked, got.Coverage)
		if strings.Contains(answer, "ahead of the cluster's") != c.notes {
			t.Errorf("%s: %s", name, answer)
		}

		again, err := leader.selectPoint(t, TimeQuery{Time: got.Coverage.Selector()})
		if !c.query.ClusterClock && again.Point.GetNumber() != c.want {
			t.Errorf("%s: the point's own time selects %v, %v", name, again.Point, err)
		}
	}
}

func TestLostPointIsNotReplacedByAnEarlierOne(t *testing.T) {
	for _, lost := range []uint64{42, 55} {
		leader := &journalLeader{ahead: func(uint64) time.Duration { return 0 }, lost: lost}
		if got, err := leader.selectPoint(t, TimeQuery{Time: time.Unix(60, 0)}); !errors.Is(err, api.ErrConflict) {
			t.Errorf("without the points from %d on, the time selects %v, %v", lost, got.Point, err)
		}
	}
}
