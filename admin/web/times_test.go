package web

import (
	"encoding/json"
	"net/url"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// A time that a page shows is read as the same second, also while the clocks change. TestMain has
// set the zone.
func TestShownTimesAreReadBack(t *testing.T) {
	site := newSite(t, &fake{})
	for _, night := range []time.Time{time.Date(2026, 3, 28, 22, 0, 7, 5, time.UTC), time.Date(2026, 10, 24, 22, 0, 7, 5, time.UTC)} {
		for at := night; at.Sub(night) < 6*time.Hour; at = at.Add(30 * time.Minute) {
			var got time.Time
			answer := get(t, site, "/time?text="+url.QueryEscape(momentText(at))).Body.Bytes()
			if err := json.Unmarshal(answer, &got); err != nil || got.Unix() != at.Unix() || got.Before(at) {
				t.Errorf("%s is read as %s", momentText(at), answer)
			}
		}
	}

	for text, want := range map[string]string{
		"2026-07-01 14:00": "14:00:00+02:00",
		"2026-10-25 02:30": "occurred twice",
		"2026-03-29 02:30": "did not occur",
		"noon":             "is not a time",
	} {
		expectPage(t, site, "/time?text="+url.QueryEscape(text), want)
	}

	expectPage(t, site, "/", "Times in CE")
}

// Recovery points have the cluster's time, so the daemon's own clock could select later content.
func TestRelativeTimeCountsFromTheClustersClock(t *testing.T) {
	clusterNow := time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)
	source := &fake{}
	source.change(func(st *api.Status) {
		st.Now = clusterNow.Add(30 * time.Second)
		st.ClusterNow = clusterNow
	})

	expectPage(t, newSite(t, source), "/time?text=35+seconds+ago", "2026-07-01T13:59:25+02:00")
}
