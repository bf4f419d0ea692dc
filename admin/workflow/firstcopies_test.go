package workflow

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// copiesInTurn is a daemon whose status has each of these values once, and then none.
type copiesInTurn []*api.FirstCopies

func (c *copiesInTurn) Status(context.Context) (st api.Status, _ error) {
	if len(*c) > 0 {
		st.FirstCopies, *c = (*c)[0], (*c)[1:]
	}
	return st, nil
}

func TestWaitShowsAllFirstCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		daemon := &copiesInTurn{{Count: 2, TotalBytes: 100, LeftBytes: 60, SecondsLeft: 30, Turn: "db"}}
		var got []api.Progress
		own, stop := FollowFirstCopies(t.Context(), daemon, func(p api.Progress) { got = append(got, p) })

		volume := api.Progress{What: "committing"}
		time.Sleep(firstCopiesPoll * 3 / 2)
		own(volume)
		time.Sleep(firstCopiesPoll)
		own(volume)
		stop()

		all := api.Progress{
			What:    "first copies",
			Done:    40,
			Total:   100,
			Unit:    "bytes",
			Outlook: "about " + api.Age(30) + " left; db has its turn",
		}
		if want := []api.Progress{all, all, volume}; !slices.Equal(got, want) {
			t.Errorf("reported %+v, want %+v", got, want)
		}
	})
}
