package admin

import (
	"net/http"
	"strings"

	"github.com/weirstor/weir/admin/calls"
)

// request is one call on its way through the dispatcher.
type request struct {
	calls.Request
	http *http.Request

	in       any   // decoded
	status   int   // HTTP status of the response
	result   any   // the response
	before   any   // the state of the resource before a change
	after    any   // the state of the resource after the call
	failed   error // the error of a streamed call
	replayed bool  // the response was replayed for an idempotency key
}

// wantsStream reports whether the caller asked for server-sent events.
func (r *request) wantsStream() bool {
	return strings.Contains(r.http.Header.Get("Accept"), "text/event-stream")
}

// prefersAsync reports whether the caller does not want to wait (RFC 7240 section 4.1).
func (r *request) prefersAsync() bool {
	for _, h := range r.http.Header.Values("Prefer") {
		for p := range strings.SplitSeq(h, ",") {
			if name, _, _ := strings.Cut(p, ";"); strings.EqualFold(strings.TrimSpace(name), "respond-async") {
				return true
			}
		}
	}
	return false
}
