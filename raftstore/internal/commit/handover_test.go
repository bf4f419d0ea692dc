package commit

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/contact"
)

func TestWaitForAHandoverIsBounded(t *testing.T) {
	id := ident.GroupID{UUID: ident.NewUUID()}
	holder := func(state contact.State, lag time.Duration) contact.Contact {
		return contact.Contact{State: state, Call: contact.Call{Report: &contact.Report{Group: id.UUID, Lag: lag}}}
	}

	for name, c := range map[string]struct {
		holder  contact.Contact
		answers int // for this many seconds
		drains  bool
		seconds int
		want    error
	}{
		"it drains slowly": {
			holder:  holder(contact.Online, time.Hour),
			answers: 100,
			drains:  true,
			seconds: 100,
		},
		"it stops answering": {
			holder:  holder(contact.Online, time.Hour),
			answers: 10,
			seconds: 55,
			want:    errNoAnswer,
		},
		"the node has just started": {
			holder:  contact.Contact{State: contact.Unknown},
			answers: 3,
			drains:  true,
			seconds: 3,
		},
		"it has never reported":     {holder: contact.Contact{State: contact.Unknown}, seconds: 13},
		"it is unreachable":         {holder: holder(contact.Unreachable, time.Hour)},
		"an earlier release idles":  {holder: holder(contact.Online, 0), seconds: 13},
		"an earlier release writes": {holder: holder(contact.Online, time.Second), seconds: 46, want: errNoAnswer},
	} {
		synctest.Test(t, func(t *testing.T) {
			var hs handovers
			seconds := 0
			for ; errors.Is(hs.request(id, 7, c.holder), errDraining); seconds++ {
				if hs.answer(id, 6, true) {
					t.Fatal("the answer of an earlier term counts")
				}
				if seconds < c.answers {
					hs.answer(id, 7, c.drains && seconds == c.answers-1)
				}
				time.Sleep(time.Second)
			}

			if err := hs.request(id, 7, c.holder); !errors.Is(err, c.want) || seconds != c.seconds {
				t.Errorf("%s: %v after %d s", name, err, seconds)
			}

			time.Sleep(requestLife)
			if hs.wanted(id, 7) {
				t.Errorf("%s: a request that is not repeated keeps the hosts waiting", name)
			}
		})
	}
}
