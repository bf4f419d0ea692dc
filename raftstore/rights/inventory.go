package rights

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// SameSite reports whether a and b are the same gateway, or an operator has put them into the same
// site.
func SameSite(s *meta.State, a, b string) bool {
	site := func(name string) string { return s.HostRecord(meta.Subject{Role: Gateway, Name: name}).GetSite() }
	return a == b || site(a) != "" && site(a) == site(b)
}

// isPeer reports whether g is the copy of a VM whose home is in the gateway's site.
func isPeer(s *meta.State, g meta.Group, gateway string) bool {
	m := s.MachineRecord(g.ID)
	return m.GetKind() == "vm" && m.GetHome().GetGateway() != gateway && SameSite(s, m.GetHome().GetGateway(), gateway)
}

// SeesMachine reports whether a gateway may read the record of a group's machine, and report a
// sighting of it.
func SeesMachine(s *meta.State, g meta.Group, gateway string) bool {
	return s.HasOwned(g.ID, gateway) || isPeer(s, g, gateway)
}

// mayFollow reports whether a gateway may take a group because its VM can have been migrated to the
// gateway's host.
func mayFollow(s *meta.State, g meta.Group, gateway string) bool {
	return isPeer(s, g, gateway) && s.MachineRecord(g.ID).GetLive() == nil && !s.HasNoWriter(g.ID) && SameSite(s, g.GatewayName, gateway)
}

// mayPreview is like hasOwned, and also admits a peer that may take the group over now. The dry run
// of its restore needs the list of points, their definitions and their sizes, but not their
// content.
func mayPreview(o object) check {
	return func(s *meta.State, c Call) error {
		refusal := hasOwned(o)(s, c)
		groups, _ := o(s, c) // refusal has the error
		if refusal == nil || len(groups) != 1 {
			return refusal
		}

		switch g, err := findGroup(s, groups[0]); {
		case err != nil || !mayFollow(s, g, c.Caller.Name):
			return refusal
		case staysWithHolder(s, g, c):
			return &Taken{g.GatewayName, refusal}
		}

		return nil
	}
}

// mayChangeMachine lets a gateway change only the parts of a record that it is responsible for.
func mayChangeMachine(s *meta.State, c Call) error {
	r, name := c.Request.(*rpc.ChangeMachineRequest), c.Caller.Name
	g, err := findGroup(s, r.GetGroup())
	if err != nil {
		return err
	}
	if !SeesMachine(s, g, name) {
		return foreign(s, g, c)
	}

	old, next := s.MachineRecord(g.ID), r.GetRecord()
	if next == nil || next.GetVersion() != old.GetVersion() { // the handler changes nothing
		return nil
	}

	allowed, asked := new(rpc.MachineRecord), proto.CloneOf(next)
	proto.Merge(allowed, old)
	allowed.SetSighting(name, "", nil)
	asked.SetSighting(name, "", nil)

	atHome := old.GetHome() == nil || old.GetHome().GetGateway() == name
	if next.GetLive() == nil && (atHome || g.GatewayName == name) { // the place stays in the record as a former one
		allowed.Live = nil
	}
	if w := next.GetWriter(); (atHome || g.GatewayName == name) && (w == nil || w.GetGateway() == name) {
		allowed.Writer = w
	}

	if g.GatewayName == name {
		allowed.Kind, allowed.EveryMs, allowed.Compared = next.GetKind(), next.GetEveryMs(), next.GetCompared()
		allowed.UncopiedDisk = next.GetUncopiedDisk()
		if p := next.GetProtector(); p == "" || p == name {
			allowed.Protector = p
		}
		if next.GetHome().GetGateway() == name && (atHome || next.GetLive() == nil) {
			allowed.Home, allowed.Identity = next.GetHome(), next.GetIdentity()
		}
	}

	if !proto.Equal(allowed, asked) || old == nil && g.GatewayName != name {
		return fmt.Errorf("%w: gateway %s cannot make this change to the machine of group %s", rpc.ErrDenied, name, Title(g))
	}
	return nil
}

// mayChangeHost lets a gateway describe its own host, but not choose its site.
func mayChangeHost(s *meta.State, c Call) error {
	r, old := c.Request.(*rpc.ChangeHostRequest), s.HostRecord(c.Caller)
	next := r.GetRecord()
	if r.GetRole() != Gateway || r.GetName() != c.Caller.Name || next != nil && next.GetVersion() == old.GetVersion() && next.GetSite() != old.GetSite() {
		return operators.Allow(c.Caller)
	}
	return nil
}
