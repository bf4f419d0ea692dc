package port

import (
	"context"
)

// Audit is the audit log of a node. Its methods are safe for concurrent use.
type Audit interface {
	// Begin notes a change before it is made, and returns what notes its outcome. It may delay a caller that makes very many;
	// it fails only when ctx ends meanwhile, and then the change is not made.
	Begin(ctx context.Context, c Change) (end func(error), err error)
	// Refused notes a call that its caller has no right to.
	Refused(c Change, why error)
}

// Change is what somebody asks of a node.
type Change struct {
	Role, Name string         // of the caller
	From       string         // its HOST:PORT; empty for what the node does by itself
	Action     string         // such as deletePoints
	Target     string         // GATEWAY/GROUP, a name, or "cluster"
	Request    map[string]any // without content and secrets; encodes as JSON
}

// NoteDone writes a change that was made already.
func NoteDone(ctx context.Context, a Audit, c Change) {
	if end, err := a.Begin(ctx, c); err == nil {
		end(nil)
	}
}

// Change describes for the audit log what the peer asks for.
func (c *Conn) Change(action, target string) Change {
	return Change{Role: c.Peer.Role, Name: c.Peer.Name, From: c.RemoteAddr().String(), Action: action, Target: target}
}
