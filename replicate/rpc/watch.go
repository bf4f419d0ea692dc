package rpc

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
)

// StatusWatch is for who asks for the status again and again: groups and disks that have not changed do not cross the link. The zero value
// is ready. One call at a time.
type StatusWatch struct {
	groups watched[*GroupStatus]
	disks  watched[*DiskStatus]
}

// Status is c.Status, with all groups that q asks for. One that has not changed may be the same message as in the answer before, so
// none may be changed.
func (w *StatusWatch) Status(ctx context.Context, c ProviderClient, q *StatusRequest) (*StatusReply, error) {
	q = proto.CloneOf(q)
	q.Watch, q.Since = true, w.groups.edition
	r, err := c.Status(ctx, q)
	if err != nil {
		return nil, err
	}
	r.Groups, r.Changes = w.groups.take(r.Groups, r.Edition, r.Changes, (*GroupStatus).GetGroup), false
	return r, nil
}

// Disks is c.Disks for all groups, in the same way.
func (w *StatusWatch) Disks(ctx context.Context, c ProviderClient) (*DisksReply, error) {
	r, err := c.Disks(ctx, &DisksRequest{Watch: true, Since: w.disks.edition})
	if err != nil {
		return nil, err
	}
	r.Disks, r.Changes = w.disks.take(r.Disks, r.Edition, r.Changes, func(d *DiskStatus) []byte { return d.GetDisk().GetId() }), false
	return r, nil
}

// watched is a list as of an edition.
type watched[T any] struct {
	edition uint64
	items   []T
}

// take returns the whole list that an answer stands for.
func (w *watched[T]) take(items []T, edition uint64, changes bool, id func(T) []byte) []T {
	if changes {
		changed := make(map[string]T, len(items))
		for _, item := range items {
			changed[string(id(item))] = item
		}
		items = w.items
		for i, item := range items {
			if now, ok := changed[string(id(item))]; ok {
				items[i] = now
			}
		}
	}
	w.edition, w.items = edition, slices.Clone(items)
	return items
}
