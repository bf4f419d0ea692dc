package calls

import (
	"github.com/weirstor/weir/admin/api"
)

// The system as a whole.
var (
	GetStatus = declare[None, api.Status]("getStatus", "GET /status", Spec{
		Summary: "The status of the whole system",
	})

	GetSiteReport = declare[None, api.SiteReport]("getSiteReport", "GET /report", Spec{
		Summary: "Each machine's possible loss, last drill and space, the unprotected VMs, and when storage will be full",
	})

	ListSessions = declare[Page, api.SessionList]("listSessions", "GET /sessions", Spec{
		Summary: "Connections of hosts",
	})
)
