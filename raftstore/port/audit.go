package port

import (
	"context"
)

// Audit is the audit log of a node. Its methods are safe for concurrent use.
type Audit interface {
	// Begin records a change before it is made, and returns a function that records the outcome. It
	// may throttle a caller that makes very many changes. It fails only if ctx is canceled
	// meanwhile, and the change must then not be made.
	Begin(ctx context.Context, c Change) (end func(error), err error)
	// Refused records a call that was denied.
	Refused(c Change, why error)
}

// Change describes a requested change for the audit log.
type Change struct {
	Role, Name string         // of the caller
	From       string         // the caller's HOST:PORT; empty for the node's own actions
	Action     string         // such as deletePoints
	Target     string         // GATEWAY/GROUP, a name, or "cluster"
	Request    map[string]any // without volume data or secrets; must be encodable as JSON
}

// AuditDone records a change that has already been made.
func AuditDone(ctx context.Context, a Audit, c Change) {
	if end, err := a.Begin(ctx, c); err == nil {
		end(nil)
	}
}

// Change returns the audit log entry for a request from the connection's peer.
func (c *Conn) Change(action, target string) Change {
	return Change{Role: c.Peer.Role, Name: c.Peer.Name, From: c.RemoteAddr().String(), Action: action, Target: target}
}
