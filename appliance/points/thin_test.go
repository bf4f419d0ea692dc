package points

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestSurplusPoints(t *testing.T) {
	// The days are separated by spaces, and the newest point is the first. A point is plain (p),
	// locked by the minimum retention (m), locked by it for longer (M), locked by the group (g),
	// named (n), damaged (d), not verified yet (u), or stalled (s).
	for _, c := range []struct {
		points string
		days   uint32
		want   string // with a dash for each deleted point, and the count of those that the group's lock keeps
	}{
		{"", 0, " 0"},
		{"ppp ppp", 0, "p-- p-- 0"},
		{"ppmm pmMm", 0, "p-m- --M- 0"},
		{"pm mnm mm", 1, "pm -n- -- 0"},
		{"ss sppp pp", 1, "ss sp-- -- 0"},
		{"uupp", 0, "uup- 0"},
		{"p dpp", 0, "p -p- 0"},
		{"pgpgg", 0, "pg-gg 2"},
	} {
		var points []*rpc.PointInfo
		for i, kind := range c.points {
			if kind == ' ' {
				continue
			}

			day := 100 - strings.Count(c.points[:i], " ")
			points = append(points, &rpc.PointInfo{
				Number:        uint64(i),
				Time:          int64(day) * int64(24*time.Hour),
				Name:          map[rune]string{'n': "good"}[kind],
				LockedSeconds: map[rune]uint64{'m': 1, 'M': 2, 'g': 1}[kind],
				MinimumOnly:   kind != 'g',
				Damaged:       kind == 'd',
				Stalled:       kind == 's',
				Verified:      kind != 's' && kind != 'u',
			})
		}

		left := []byte(c.points)
		surplus, ownLock := surplusPoints(points, c.days)
		for _, p := range surplus {
			left[p.Number] = '-'
		}

		if got := fmt.Sprintf("%s %d", left, ownLock); got != c.want {
			t.Errorf("%q with %d days: %q, want %q", c.points, c.days, got, c.want)
		}
	}
}

// pinningLeader refuses to delete the points with an odd end.
type pinningLeader struct{ rpc.ProviderClient }

func (pinningLeader) DeletePoints(_ context.Context, r *rpc.DeletePointsRequest, _ ...grpc.CallOption) (*rpc.DeletePointsReply, error) {
	for _, p := range r.GetPoints() {
		if p.GetEnd()%2 == 1 {
			return nil, rpc.ErrInUse
		}
	}
	return &rpc.DeletePointsReply{}, nil
}

func TestThinningCountsThePointsInUse(t *testing.T) {
	var points []*rpc.PointInfo
	for end := range uint64(5) {
		points = append(points, &rpc.PointInfo{Point: &rpc.Point{End: end}})
	}

	var done thinning
	err := done.deleteUnused(t.Context(), pinningLeader{}, points)
	if err != nil || len(done.deleted) != 3 || done.inUse != 2 {
		t.Errorf("%d points are deleted, and %d are in use: %v", len(done.deleted), done.inUse, err)
	}
}
