package calls

import (
	"github.com/weirstor/weir/admin/api"
)

// The system as a whole.
var (
	GetStatus = declare[None, api.Status]("getStatus", "GET /status", Spec{
		Summary: "The whole system on one screen"})

	ListSessions = declare[Page, api.SessionList]("listSessions", "GET /sessions", Spec{
		Summary: "Connections of hosts"})
)
