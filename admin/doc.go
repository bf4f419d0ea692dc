// Package admin is the surface of a running Weir: the REST API under /api/v1, the event stream, Prometheus metrics,
// the health check and the page at /.
//
// Each call is declared once, in package calls. A file of the same name here has its route, and the part of Backend that the route
// needs: admin knows the system only through that interface, which appliance implements. openapi.json is made from the declarations.
//
// # Parts
//
// The Server owns them all. In the order in which a request meets them:
//
//	conns        bounds the connections
//	guard        Host, origin, who calls, the size of the body
//	echo.go      paths; the only file that knows the web framework
//	dispatcher   role, input, If-Match, idempotency, and the answer as JSON, stream or job
//	auditor      the audit log
//	routeTable   the route of each call; jobBoard and feed are those of jobs and events
//	statusCache  one status for all readers of pages (package web), metrics and streams
//
// # Who may do what
//
// guard.go stands before everything. A request whose Host is neither an address nor a known name is refused, which keeps
// a hostile page in a browser from reaching a daemon on loopback by rebinding a name; so is one that comes from another
// origin. Then package auth says who calls: by bearer token (that of the data folder, or an API token) or by the session
// cookie that the pages of package login give. Each call declares the role that it is for; a changing request
// of a session carries its CSRF token as X-CSRF-Token. Without any of it only /healthz, the login pages and their style
// are open, and on loopback /metrics. A handler learns the caller by auth.From(ctx).
package admin
