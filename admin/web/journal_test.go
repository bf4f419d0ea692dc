package web

import (
	"context"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// SnapshotAt finds a point of the journal five seconds before every time.
func (f *fake) SnapshotAt(_ context.Context, group string, t time.Time) (api.Snapshot, error) {
	if point, found := f.pointsAt[group]; found {
		return point, nil
	} else if f.pointsAt != nil {
		return api.Snapshot{}, api.ErrNotFound
	}

	journal := &api.JournalPoint{Time: t.Add(-5 * time.Second), EstimateSeconds: 90}
	return api.Snapshot{Point: api.Point{End: 7}, Time: t.Add(-time.Hour), Journal: journal}, nil
}

// AssembleSnapshot selects point 7 for every time.
func (f *fake) AssembleSnapshot(_ context.Context, _ string, t time.Time, _ func(api.Progress)) (api.Snapshot, error) {
	return api.Snapshot{Point: api.Point{End: 7}, Time: t.Add(-5 * time.Second)}, nil
}

// JournalActivity has a gap in the first step, the discards in the second, and changes in the
// last.
func (f *fake) JournalActivity(_ context.Context, _ string, _ time.Time, _ time.Duration, steps int) ([]api.JournalStep, error) {
	out := make([]api.JournalStep, steps)
	for i := 1; i < steps; i++ {
		out[i].Covered = true
	}
	out[1].Changed = map[string]uint64{"ZeroBlock": f.discarded}
	out[steps-1].Changed = map[string]uint64{"MetadataOnly": 1 << 20, "LargeData": 3 << 20}
	return out, nil
}

func TestJournalChart(t *testing.T) {
	f := withMachines(api.RoleProvider, 1)
	f.discarded = 1 << 40
	f.status.Groups[0].Kept = &api.Kept{JournalSince: points("g0")[100].Time}
	site := newSite(t, f)
	for _, page := range []string{"/machines/web0/restore", "/groups/g0/restore"} {
		expectPage(t, site, page, "The tallest has 4.0 MiB", "14 Nov 2023 23:00 CET to", "slot gap", "Zero or unchanged: 1.0 TiB", "step=30",
			"Metadata: 1.0 MiB. Large changes: 3.0 MiB", "Snapshot name-1000 of", "!Whole history")
		expectPage(t, site, page+"?step=1&around=x", "Whole history", "time=", "!and zoom in")
		expectPage(t, site, page+"?time=2023-11-15T13:40:06Z", `aria-current="true"`, "Recovery point of 15 Nov 2023 14:40:01 CET",
			"5s before the requested time", "about 1m30s", `name="point" value="" data-group=`, "!Details of the point")
		expectPage(t, site, page+"?time=noon", "is not a time", "!Browse files")
	}
}

func TestRedirectsToRestorePage(t *testing.T) {
	site := newSite(t, withMachines(api.RoleGateway, 1))
	for from, to := range map[string]string{
		"/groups/g0/restore?time=14:00":                       "/machines/g0/restore?time=14:00",
		"/groups/g0/points/3?time=2023-11-15T13%3A40%3A06Z":   "/groups/g0/restore?point=3&time=2023-11-15T13%3A40%3A06Z",
		"/groups/g0/points/500?time=2023-11-15T13%3A40%3A06Z": "",
	} {
		if got := get(t, site, from).Header().Get("Location"); got != to {
			t.Errorf("%s leads to %q, want %q", from, got, to)
		}
	}
}

// The fake's journal has no point at the time of a link, but one five seconds earlier.
func TestLinkNeverShowsAnotherPoint(t *testing.T) {
	site := newSite(t, &fake{status: manyGroups(1)})
	for _, page := range []string{"/groups/g0/restore", "/groups/g0/files"} {
		expectPage(t, site, page+"?point=3&time=2023-11-15T13:40:06Z", "14:40:06 CET is no longer available", "14:40:01 CET", "!data-call")
	}
	expectPage(t, site, "/groups/g0/files?time=2023-11-15T13:40:06Z", "as of 15 Nov 2023 14:40:01 CET", "data-auto", "!Download")
}

func TestComparisonTakesTimes(t *testing.T) {
	site := newSite(t, &fake{status: manyGroups(1)})
	expectPage(t, site, "/groups/g0/diff?volume=vm1&from=2023-11-15+14:40:06&to=name-100", "from 15 Nov 2023 14:40:01 CET to name-100 (")
	expectPage(t, site, "/groups/g0/diff?volume=vm1&from=noon", "There is no point")
}
