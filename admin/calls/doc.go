// Package calls declares each call of the REST API once: its method, path, input, response and
// required role, and the state that it changes. The server's routes and role checks (admin), the
// OpenAPI document, the client (client.Do) and the command line are derived from these
// declarations.
//
// # Input
//
// The input of a call is a struct. Tags say where each field is sent:
//
//	path:"group"     in place of {group}
//	query:"limit"    string, bool, integer, time.Duration (seconds), time.Time (RFC 3339), []string, or map[string]string (KEY=VALUE)
//	header:"Name"    in that header
//	a field Body     as JSON
//
// A query parameter has a doc tag and may be required. An integer may have a default (used when it
// is absent or 0), a min and a max. A field of the body is required unless it has omitempty,
// omitzero or the tag request:"optional". A state needs an enum tag. The input for a list that can
// grow embeds Page, and the response has Items and Next.
//
// A declaration that is inconsistent, or that changes a resource without naming its State, panics
// at startup.
package calls
