package admin

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// eventFeed streams the event log, and optionally the status, to subscribers. The Server owns it.
type eventFeed struct {
	eventLog *EventLog
	status   *statusCache
}

func (f eventFeed) routes() []*route {
	return []*route{
		streamRoute(calls.ListEvents, f.page, f.follow),
	}
}

func (f eventFeed) page(_ context.Context, in calls.ListEventsIn) (api.EventList, error) {
	seq, _ := strconv.ParseUint(in.After, 10, 64) // without a number, start at the beginning
	items, next, err := paginateByNumber(in.Page, f.eventLog.Since(seq), func(e api.Event) uint64 { return e.Seq })
	return api.EventList{Items: items, Next: next}, err
}

func (f eventFeed) follow(w http.ResponseWriter, r *http.Request, in calls.ListEventsIn) error {
	seq, _ := strconv.ParseUint(in.After, 10, 64)
	past, next, stop := f.eventLog.Follow(seq)
	defer stop()

	out := openStream(w)
	for _, e := range past {
		if out.send("event", e.Seq, e) != nil {
			return nil // the client has disconnected
		}
	}

	var tick <-chan time.Time
	if r.URL.Query().Has("status") { // the parameter needs no value
		t := time.NewTicker(max(cmp.Or(in.Status, statusDefault), statusTTL))
		defer t.Stop()
		if tick = t.C; out.send("status", 0, f.status.get()) != nil {
			return nil
		}
	}

	f.pump(r, out, next, tick)
	return nil
}

// pump copies events and statuses to out until the client disconnects or the server stops.
func (f eventFeed) pump(r *http.Request, out *stream, next <-chan api.Event, tick <-chan time.Time) {
	ping := time.NewTicker(streamPing)
	defer ping.Stop()

	for {
		var err error
		select {
		case <-r.Context().Done():
			return
		case e := <-next:
			err = out.send("event", e.Seq, e)
		case <-tick:
			err = out.send("status", 0, f.status.get())
		case <-ping.C:
			err = out.ping()
		}

		if err != nil {
			return
		}
	}
}
