package web

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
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
	for _, page := range []string{"/machines/web0", "/groups/g0"} {
		expectPage(t, site, page+"?period=Hour", "Earlier", ">15:30<", "bar-9950", "landmark drill", "bar-9960", "bar-9980", "landmark alert", "bar-9990",
			"landmark snapshot", "Snapshot name-100<", "!alert-9970", `!class="trouble"`, "!Later")
	}

	expectPage(t, site, "/machines/web0?point=500&before=510", "point=490", "Previous point", "bar-500", `aria-current="true"`,
		"https://gw1.example:8480/machines/g0?point=500", "/machines/g0/files?point=500", `value="2023-11-14T23:03:20Z"`, "!Review restore")
	expectPage(t, site, "/machines/web0?point=3", "Current state", "There is no point")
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

	for _, period := range periods {
		for _, selected := range []*api.Snapshot{nil, &h.points[5000], &h.points[len(h.points)-5]} {
			h.read = 0
			v := &visit{
				site:   &Site{opt: Options{Source: h}},
				http:   httptest.NewRequest(http.MethodGet, "/?period="+period.Name, nil),
				memory: map[string]cachedResult{},
			}

			line := v.timeline(t.Context(), api.Group{}, selected)
			slot := time.Duration(float64(line.To.Sub(line.From)) * line.Width / 100).Round(time.Second)
			slots, damaged := map[time.Duration]bool{}, false
			for _, p := range h.points {
				if !p.Time.Before(line.From) && p.Time.Before(line.To) {
					slots[p.Time.Sub(line.From)/slot], damaged = true, damaged || p.Damaged
				}
			}

			if len(line.Bars) != len(slots) || len(slots) > slotsMax || h.read > 3*gapPage || line.HasTrouble() != damaged {
				t.Errorf("%s: %d bars for %d slots with points, after reading %d points; red: %v", period.Name, len(line.Bars), len(slots), h.read, line.HasTrouble())
			}
			if selected == nil {
				continue
			}

			next := line.Moves[len(line.Moves)-1].Path
			if !slices.ContainsFunc(line.Bars, func(b pointBar) bool { return b.Selected }) || next != line.Link(api.Point{End: selected.Number + 1}) {
				t.Errorf("%s: point %d is not marked, or is not followed by %s", period.Name, selected.Number, next)
			}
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
