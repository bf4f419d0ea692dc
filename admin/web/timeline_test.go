package web

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestTimeline(t *testing.T) {
	f, all := withMachines(api.RoleProvider, 1), points("g0")
	passed := all[5].Point
	passed.Time = all[5].Time
	f.status.Plans = []api.PlanSummary{{Name: "shop", Groups: []api.PlanGroup{{ID: "g0", Passed: passed}}}}

	f.alerts = []api.Alert{{
		Rule:  api.RuleScrambled,
		Group: "web0",
		Since: all[2].Time.Add(time.Second),
	}, {
		Rule:  api.RuleScrambled,
		Group: "other",
		Since: all[3].Time,
	}}

	site := newSite(t, f)
	for _, page := range []string{"/machines/web0/restore", "/groups/g0/restore"} {
		expectPage(t, site, page+"?step=60", "Earlier", "Whole history", ">15:30<", "landmark drill", "landmark alert", "landmark snapshot",
			"Stored point", "Snapshot name-100<", "!alert-9970", "!trouble", "!Later", "!Not in the journal")
	}

	expectPage(t, site, "/machines/web0/restore?point=500", `aria-current="true"`, "Recovery point of 15 Nov 2023 00:03:20 CET",
		"/machines/g0/files?point=500&amp;time=2023-11-14T23%3A03%3A20Z", `value="2023-11-14T23:03:20Z"`, "https://gw1.example:8480/machines/g0/restore?point=500", "!Review restore")
	expectPage(t, site, "/machines/web0/restore?point=3", "Select time", "There is no point", "!Browse files")
}

// longHistory is a Source whose outline is a sample, as that of a cluster is.
type longHistory struct {
	*fake
	points []api.Snapshot // newest first, numbered down to 1
	read   int
}

func (h *longHistory) PointOutline(context.Context, string) (api.PointOutline, error) {
	out := api.PointOutline{All: len(h.points)}
	for i := range 500 {
		out.Points = append(out.Points, h.points[i*(len(h.points)-1)/499])
	}
	return out, nil
}

func (h *longHistory) SnapshotsBefore(_ context.Context, _ string, before uint64, limit int) ([]api.Snapshot, bool, error) {
	older := h.points[len(h.points)-int(before)+1:]
	h.read += min(limit, len(older))
	return older[:min(limit, len(older))], len(older) > limit, nil
}

// The history has a point for each minute of a week, and one for each day of the rest of a month.
func TestTimelineOfAMonth(t *testing.T) {
	h, at := &longHistory{fake: &fake{}}, time.Date(2026, 11, 10, 12, 0, 1, 0, time.UTC)
	for n := uint64(7*24*60 + 24); n > 0; n-- {
		h.points = append(h.points, api.Snapshot{Number: n, Point: api.Point{End: n}, Time: at, Damaged: n == 3})
		if at = at.Add(-time.Minute); n <= 24 {
			at = at.Add(-day)
		}
	}

	for _, query := range []string{"", "step=1800", fmt.Sprint("step=3600&around=", h.points[len(h.points)-5].Time.Unix())} {
		h.read = 0
		v := &visit{
			site:   &Site{opt: Options{Source: h}},
			http:   httptest.NewRequest(http.MethodGet, "/?"+query, nil),
			memory: map[string]cachedResult{},
		}

		line := v.timeline(t.Context(), api.Group{}, nil)
		occupied, damaged := map[int]bool{}, false
		for _, p := range h.points {
			if line.axis.contains(p.Time) {
				occupied[line.axis.index(p.Time)] = true
				damaged = damaged || p.Damaged
			}
		}

		for i, bar := range line.Bars {
			if (bar.Path != "") != occupied[i] {
				t.Errorf("%q: bar %d leads to %q, but has points: %v", query, i, bar.Path, occupied[i])
			}
		}
		if len(occupied) == 0 || h.read > 3*gapPage || line.HasTrouble != damaged {
			t.Errorf("%q: %d slots with points, after reading %d points; red: %v", query, len(occupied), h.read, line.HasTrouble)
		}
	}
}

func TestTicksWhileTheClocksChange(t *testing.T) {
	for _, c := range []struct {
		from time.Time
		span time.Duration
		want string
	}{
		{time.Date(2026, 3, 28, 22, 30, 0, 0, time.UTC), 4 * time.Hour, "[29 Mar 01:00 03:00 04:00]"},
		{time.Date(2026, 10, 24, 19, 0, 0, 0, time.UTC), day, "[25 Oct 06:00 12:00 18:00]"},
		{time.Date(2026, 10, 23, 12, 0, 0, 0, time.UTC), 4 * day, "[24 Oct 25 Oct 26 Oct 27 Oct]"},
	} {
		var got []string
		for _, tick := range axisOf(c.from, c.from.Add(c.span)).ticks() {
			got = append(got, tick.Text)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("got %v, want %s", got, c.want)
		}
	}
}
