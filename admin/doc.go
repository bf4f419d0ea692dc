// Package admin serves the admin port of a running Weir: the REST API under /api/v1, the event
// stream, Prometheus metrics, the health check and the web pages.
//
// Each call is declared once, in package calls. The file of the same name in this package has the
// call's route and the part of Backend that the route needs. Backend is admin's only view of the
// system, and appliance implements it. openapi.json is generated from the declarations.
//
// # Components
//
// The Server owns all components. A request passes them in this order:
//
//	connTracker  limits the number of connections
//	guard        checks Host, Origin, the caller and the size of the body
//	echo.go      matches paths; it is the only file that uses the web framework
//	dispatcher   checks role, input, If-Match and idempotency key, and responds with JSON, a stream or a job
//	forms.go     gives the console's forms a question before a deletion, and words for a result
//	auditor      writes the audit log
//	routeTable   holds the route of each call; jobService and eventFeed serve jobs and events
//	statusCache  shares one status among the pages (package web), metrics and streams
//
// # Access control
//
// The guard checks every request first. It refuses a request whose Host is neither an IP address
// nor a known name, so that a malicious page cannot reach a daemon on loopback through DNS
// rebinding. It also refuses requests from another origin.
//
// Package auth then identifies the caller, by a bearer token (the local token in the data
// directory, or an API token) or by the session cookie that package login sets. Each call declares
// the role that it requires. A changing request in a session must carry the session's CSRF token as
// X-CSRF-Token. Only /healthz, the login pages with their style sheet and, on loopback, /metrics
// are public. A handler gets the caller from auth.From(ctx).
package admin
