package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
)

func TestRefusing(t *testing.T) {
	now := time.Now()
	disk := func(state string) []api.Disk { return []api.Disk{{State: "clean"}, {State: state, Place: "/d"}} }
	for _, tc := range []struct {
		name    string
		disks   []api.Disk
		failing time.Time
		want    error
		keeps   bool // failing is set afterwards
	}{
		{"following", disk("applying"), time.Time{}, nil, false},
		{"conflict", disk("conflict"), time.Time{}, api.ErrConflict, false},
		{"just failed", disk("failed"), time.Time{}, nil, true},
		{"failed a while ago", disk("failed"), now.Add(-diskGrace / 2), nil, true},
		{"failed for long", disk("failed"), now.Add(-2 * diskGrace), api.ErrUnavailable, true},
		{"back again", disk("clean"), now.Add(-2 * diskGrace), nil, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			failing := tc.failing
			if err := StalledDisk(tc.disks, &failing, now); !errors.Is(err, tc.want) {
				t.Errorf("%v, want %v", err, tc.want)
			}
			if failing.IsZero() == tc.keeps {
				t.Errorf("failing since %v", failing)
			}
		})
	}
}

// A wait for disks names the lagging disk, and considers only the requested disks.
func TestWaitsFor(t *testing.T) {
	point := ident.Point{Timeline: ident.Timeline{UUID: ident.NewUUID()}, End: 9}

	at := func(timeline string, end uint64, state string) api.Disk {
		return api.Disk{
			Place: "/d",
			Node:  "n",
			State: state,
			Error: "why",
			Point: api.Point{Timeline: timeline, End: end},
		}
	}

	own := point.Timeline.String()
	for _, tc := range []struct {
		disks []api.Disk
		waits bool
	}{
		{nil, false}, {[]api.Disk{at(own, 9, "clean"), at(own, 12, "clean")}, false}, {[]api.Disk{at(own, 9, "clean"), at(own, 8, "clean")}, true},
		{[]api.Disk{at(own, 9, "checking")}, true}, {[]api.Disk{at("other", 12, "clean")}, true},
	} {
		got := LaggingDisk(tc.disks, point)
		if (got != "") != tc.waits || tc.waits && !(strings.Contains(got, "/d at node n") && strings.Contains(got, "why")) {
			t.Errorf("%+v: %q", tc.disks, got)
		}
	}
}
