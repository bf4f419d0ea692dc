// Package calls declares each call of the REST API, once: method, path, what it takes and answers, who may make it, and which state
// it changes. The server's routes and roles (admin), the OpenAPI document, the client (client.Do) and the command line follow from that.
//
// # Input
//
// What a call takes is a struct. Tags say where each field travels:
//
//	path:"group"     in place of {group}
//	query:"limit"    string, bool, integer, time.Duration (seconds), time.Time (RFC 3339), []string, or map[string]string (KEY=VALUE)
//	header:"Name"    in that header
//	a field Body     as JSON
//
// A query parameter has a doc, and may be required; an integer may have a default (for absent and 0), a min and a max.
// A list that grows embeds Page, and answers with Items and Next.
//
// A declaration that contradicts itself, or changes a resource without naming its State, panics when the program starts.
package calls
