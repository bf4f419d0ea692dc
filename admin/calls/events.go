package calls

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Events.
var (
	ListEvents = declare[ListEventsIn, api.EventList]("listEvents", "GET /events", Spec{
		Summary: "List the retained events; as server-sent events (Accept: text/event-stream) also all later ones, starting at Last-Event-ID, and with ?status the status at the given interval in seconds",
		Follows: true,
	})
)

// ListEventsIn is the input of ListEvents.
type ListEventsIn struct {
	Status time.Duration `query:"status" doc:"seconds between two states; 1 when empty"`
	After  string        `header:"Last-Event-ID" doc:"number of the last event that the caller has"`
	Page
}
