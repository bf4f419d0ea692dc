package rpc

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
)

// StatusWatch is for who asks for the status again and again: groups that have not changed do not cross the link. The zero value
// is ready. One call at a time.
type StatusWatch struct {
	edition uint64
	groups  []*GroupStatus
}

// Status is c.Status, with all groups that q asks for. One that has not changed may be the same message as in the answer before, so
// none may be changed.
func (w *StatusWatch) Status(ctx context.Context, c ProviderClient, q *StatusRequest) (*StatusReply, error) {
	q = proto.CloneOf(q)
	q.Watch, q.Since = true, w.edition
	r, err := c.Status(ctx, q)
	if err != nil {
		return nil, err
	}
	if r.GetChanges() {
		changed := make(map[string]*GroupStatus, len(r.Groups))
		for _, g := range r.Groups {
			changed[string(g.GetGroup())] = g
		}
		r.Groups, r.Changes = w.groups, false
		for i, g := range r.Groups {
			if now := changed[string(g.GetGroup())]; now != nil {
				r.Groups[i] = now
			}
		}
	}
	w.edition, w.groups = r.GetEdition(), slices.Clone(r.Groups)
	return r, nil
}
