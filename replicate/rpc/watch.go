package rpc

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"
)

// StatusWatch polls the provider's status incrementally, so that unchanged groups and disks are not
// sent again. The zero value is ready to use. Its methods must not be called concurrently.
type StatusWatch struct {
	groups watched[*GroupStatus]
	disks  watched[*DiskStatus]
}

// Status is like c.Status, and returns all groups that q asks for. An unchanged group may share its
// message with the previous reply, so the caller must not modify the groups.
func (w *StatusWatch) Status(ctx context.Context, c ProviderClient, q *StatusRequest) (*StatusReply, error) {
	q = proto.CloneOf(q)
	q.Watch, q.Since = true, w.groups.version
	machines := map[string]*MachineRecord{}
	for _, g := range w.groups.items {
		machines[string(g.GetGroup())], q.KnownMachines = g.GetMachine(), max(q.KnownMachines, g.GetMachine().GetVersion())
	}

	r, err := c.Status(ctx, q)
	if err != nil {
		return nil, err
	}

	for _, g := range r.Groups {
		if r.Changes && g.Machine == nil {
			g.Machine = machines[string(g.GetGroup())]
		}
	}

	r.Groups, r.Changes = w.groups.take(r.Groups, r.Edition, r.Changes, (*GroupStatus).GetGroup), false
	return r, nil
}

// Disks is like c.Disks for all groups. As with Status, the caller must not modify the disks.
func (w *StatusWatch) Disks(ctx context.Context, c ProviderClient) (*DisksReply, error) {
	r, err := c.Disks(ctx, &DisksRequest{Watch: true, Since: w.disks.version})
	if err != nil {
		return nil, err
	}
	r.Disks, r.Changes = w.disks.take(r.Disks, r.Edition, r.Changes, func(d *DiskStatus) []byte { return d.GetDisk().GetId() }), false
	return r, nil
}

// watched is a cached list, with the provider's version number for it.
type watched[T any] struct {
	version uint64
	items   []T
}

// take updates the cache from a reply and returns the full list. If changes is set, items holds
// only the changed entries.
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

	w.version, w.items = edition, slices.Clone(items)
	return items
}
