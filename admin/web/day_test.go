package web

import (
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// minutesFrom returns minutes in which 100 bytes were written each second. The gateway was started
// in the first one.
func minutesFrom(start time.Time, n int) (minutes []api.TrafficMinute) {
	for i := range n {
		minutes = append(minutes, api.TrafficMinute{
			Start:   start.Add(time.Duration(i) * time.Minute),
			Seconds: 60,
			Written: 6000,
			Started: i == 0,
		})
	}
	return minutes
}

func TestDayBars(t *testing.T) {
	noon := time.Date(2027, 1, 3, 12, 0, 0, 0, time.UTC)

	// A bar is # with figures, ! with incomplete ones, - without any while the gateway was down,
	// and . in the future.
	for want, minutes := range map[string][]api.TrafficMinute{
		"###.................":           minutesFrom(noon, 3),
		"###---!#............":           append(minutesFrom(noon, 3), minutesFrom(noon.Add(6*time.Minute), 2)...),
		"##!#................":           append(minutesFrom(noon, 2), minutesFrom(noon.Add(2*time.Minute), 2)...),
		strings.Repeat("#", 97):          minutesFrom(noon.Add(7*time.Minute), 24*60+1),
		"#!-!" + strings.Repeat("#", 89): append(minutesFrom(noon, 20), minutesFrom(noon.Add(50*time.Minute), 1345)...),
	} {
		var got strings.Builder
		for _, bar := range dayBars(minutes) {
			got.WriteString(map[[2]bool]string{
				{true, false}:  "#",
				{true, true}:   "!",
				{false, true}:  "-",
				{false, false}: ".",
			}[[2]bool{bar.Written != nil, bar.Missing}])
			if bar.Written != nil && *bar.Written != 100 {
				t.Errorf("the time without figures has changed the rate to %v", *bar.Written)
			}
		}

		if got.String() != want {
			t.Errorf("got  %s\nwant %s", &got, want)
		}
	}
}

func TestFirstPagesShowTheDay(t *testing.T) {
	start := time.Date(2027, 1, 3, 12, 0, 0, 0, time.Local)
	restart := start.Add(30 * time.Minute)
	f := &fake{status: manyGroups(1), minutes: append(minutesFrom(start, 10), minutesFrom(restart, 30)...)}
	site := newSite(t, f)
	for _, path := range []string{"/overview", "/machines"} {
		expectPage(t, site, path, "60 % less", "Metadata", "Small changes", "Medium changes", "Large changes", "Zero or unchanged",
			"Weir was last restarted at 12:30 CET", "Figures are missing")
	}
	f.change(func(st *api.Status) { st.Role = api.RoleProvider })
	expectPage(t, site, "/overview", "!Small changes")
}
