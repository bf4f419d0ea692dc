package rights

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// FilterReply removes from a reply the information about groups that the gateway has never owned. A
// status reply still lists those groups, with the fields of publicPart, because a standby gateway
// finds the group to take over by its name.
func FilterReply(s *meta.State, gateway meta.Subject, reply any) {
	hidden := func(of withGroup) bool {
		g, err := findGroup(s, of.GetGroup())
		return err != nil || !s.HasOwned(g.ID, gateway.Name)
	}

	switch r := reply.(type) {
	case *rpc.StatusReply:
		for i, g := range r.Groups {
			if hidden(g) {
				r.Groups[i] = publicPart(g)
				if group, err := findGroup(s, g.GetGroup()); err == nil && SeesMachine(s, group, gateway.Name) {
					r.Groups[i].Machine = g.Machine
				}
			}
		}

		r.Hosts = ordersFor(s, gateway)
		for _, n := range r.Nodes {
			n.Shortfalls = slices.DeleteFunc(n.Shortfalls, func(f *rpc.Shortfall) bool { return hidden(f) })
		}
	case *rpc.PointsReply:
		r.Points = slices.DeleteFunc(r.Points, func(p *rpc.PointInfo) bool { return hidden(p.GetPoint()) })
	case *rpc.DisksReply:
		r.Disks = slices.DeleteFunc(r.Disks, func(d *rpc.DiskStatus) bool { return hidden(d.GetDisk()) })
		// An existing file may be another gateway's disk. The space in use on its file system is an
		// upper bound that reveals nothing.
		if p := r.Place; p.GetAllocated() != 0 {
			r.Place = &rpc.Place{Use: p.Use, Error: p.Error, Size: p.Size, Free: p.Free, Allocated: p.Size - p.Free}
		}
	case *rpc.PinsReply:
		r.Pins = slices.DeleteFunc(r.Pins, func(p *rpc.Pin) bool { return p.GetOwner() != gateway.String() && hidden(p.GetPoint()) })
	case *rpc.ScrubReply:
		for i := range r.Nodes {
			n := proto.CloneOf(r.Nodes[i]) // copy, because the node keeps the result of its last scrub
			n.Damages = slices.DeleteFunc(n.Damages, func(d *rpc.Damage) bool { return hidden(d) })
			r.Nodes[i] = n
		}
	}
}

// ordersFor returns the only part of the hosts' records that a gateway sees in the status: its own
// orders.
func ordersFor(s *meta.State, gateway meta.Subject) []*rpc.HostRecord {
	orders := s.HostRecord(gateway).GetOrders()
	if len(orders) == 0 {
		return nil
	}
	return []*rpc.HostRecord{{Role: gateway.Role, Name: gateway.Name, Orders: orders}}
}

// publicPart returns what every gateway may know about a group: enough to find it, and to see
// whether it can be taken over. It copies the fields that are public instead of clearing the
// others, so that a new field is hidden.
func publicPart(g *rpc.GroupStatus) *rpc.GroupStatus {
	out := &rpc.GroupStatus{
		Group:       g.Group,
		Name:        g.Name,
		Head:        g.Head,
		HeadTime:    g.HeadTime,
		Term:        g.Term,
		Gateway:     g.Gateway,
		GatewayName: g.GatewayName,
		Replicas:    g.Replicas,
	}

	if g.Contact != nil {
		out.Contact = &rpc.Contact{State: g.Contact.State}
	}
	return out
}
