package web

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func nodeWithJournals(groups int) *fake {
	f := &fake{status: manyGroups(groups)}
	f.status.Role = api.RoleProvider
	for i := range f.status.Groups {
		f.status.Groups[i].Kept = &api.Kept{JournalSince: f.status.Now.Add(-time.Hour)}
	}
	return f
}

// Each journal of the fake has 1 MiB of metadata and 3 MiB of large changes.
func TestNodeSumsItsJournals(t *testing.T) {
	f := nodeWithJournals(1)
	for _, path := range []string{"/overview", "/machines"} {
		expectPage(t, newSite(t, f), path, "Hosts changed 4.0 MiB.", "Small changes", "Metadata: 1.0 MiB. Large changes: 3.0 MiB", "!not been read")
	}
	f.status.Outage = &api.Outage{Reason: "no majority"}
	expectPage(t, newSite(t, f), "/overview", "1 of 1 journals", "!Hosts changed")
}

func TestNodeReadsFewJournalsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := nodeWithJournals(journalsPerRendering + 1)
		v := &visit{site: &Site{opt: Options{Source: f}}, status: f.status}
		if d := v.nodeDay(t.Context()); d.Unread != 1 || d.Classes.Total().Changed != journalsPerRendering*4<<20 {
			t.Errorf("at first, %d are unread, and the total is %+v", d.Unread, d.Classes.Total())
		}

		v.status.Now = v.status.Now.Add(time.Hour)
		d := v.nodeDay(t.Context())
		if d.Unread != 0 || d.Classes.Total().Changed != (journalsPerRendering+1)*4<<20 {
			t.Errorf("then, %d are unread, and the total is %+v", d.Unread, d.Classes.Total())
		}

		bars := d.Chart.Bars
		if earlier, latest := bars[len(bars)-5], bars[len(bars)-1]; len(earlier.Parts) != 2 || len(latest.Parts) != 2 {
			t.Errorf("the readings are not at their times: %+v, %+v", earlier, latest)
		}
	})
}
