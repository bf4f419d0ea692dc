package rights

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// ErrNoObject means that a call refers to something that is not in the State. If the State is up to
// date, the call is harmless and its handler can answer it. Otherwise the object's owner cannot be
// determined.
var ErrNoObject = errors.New("the call refers to an object that this node does not know")

// Call describes an RPC call to be authorized.
type Call struct {
	Caller  meta.Subject
	Request any
	Clone   *rpc.Clone // the clone that the request names; nil if there is none
	Gone    string     // name of a gateway that is known to be stopped or unreachable
}

// Allow returns nil if the call may proceed. Otherwise it returns rpc.ErrDenied, ErrNoObject, or
// rpc.ErrBadRequest for a malformed ID. For OpenSession it may also return *Taken or rpc.ErrOwned.
func (m Method) Allow(s *meta.State, c Call) error {
	if err := m.Who.Allow(c.Caller); err != nil || c.Caller.Role != Gateway {
		return err
	}
	return m.gatewayCheck(s, c)
}

// check tests whether a gateway has the right to the object of its call.
type check func(*meta.State, Call) error

func noObject(*meta.State, Call) error { return nil }

func owns(o object) check { return each(o, holds) }

// holds reports whether a gateway may change a group.
func holds(s *meta.State, g meta.Group, gateway string) bool {
	return g.GatewayName == gateway && !s.Retired(g.ID)
}

func hasOwned(o object) check {
	return each(o, func(s *meta.State, g meta.Group, gateway string) bool { return s.HasOwned(g.ID, gateway) })
}

// each returns a check that requires may to be true for every group of a call. An unknown group
// does not exempt the others from the check.
func each(o object, may func(s *meta.State, g meta.Group, gateway string) bool) check {
	return func(s *meta.State, c Call) error {
		groups, unknown := o(s, c)
		for _, id := range groups {
			switch g, err := findGroup(s, id); {
			case errors.Is(err, ErrNoObject):
				unknown = err
			case err != nil:
				return err
			case !may(s, g, c.Caller.Name):
				return foreign(s, g, c)
			}
		}

		return unknown
	}
}

func findGroup(s *meta.State, id []byte) (meta.Group, error) {
	u, err := rpc.ToUUID(id)
	if err != nil {
		return meta.Group{}, fmt.Errorf("group: %w", err)
	}
	g, err := s.Group(ident.GroupID{UUID: u})
	if err != nil {
		return g, ErrNoObject
	}
	return g, nil
}

// Title returns a group's display name: GATEWAY/NAME, or its ID while it has no owner.
func Title(g meta.Group) string {
	if g.GatewayName == "" {
		return g.ID.String()
	}
	return g.GatewayName + "/" + g.Name
}

// Retired returns the error for a change to the group of a retired machine.
func Retired(g meta.Group) error {
	return fmt.Errorf("%w: machine %s was retired; %s", rpc.ErrDenied, Title(g),
		shell.Step("to undo that, run on a provider node", "weir machine retire "+shell.Word(g.ID.String())+" --cancel"))
}

func foreign(s *meta.State, g meta.Group, c Call) error {
	if s.Retired(g.ID) && s.HasOwned(g.ID, c.Caller.Name) {
		return Retired(g)
	}
	return fmt.Errorf("%w: gateway %s does not hold group %s; run it at the gateway that does, or at a provider", rpc.ErrDenied, c.Caller.Name, Title(g))
}

func readsOnly(_ *meta.State, c Call) error {
	if c.Request.(*rpc.AutopilotRequest).GetSet() != nil {
		return operators.Allow(c.Caller)
	}
	return nil
}

// namesItself requires that a gateway gives its own name. The node that answers, to which the call
// may be forwarded, compares that name with the plan's groups.
func namesItself(_ *meta.State, c Call) error {
	if name := c.Request.(interface{ GetGateway() string }).GetGateway(); name != c.Caller.Name {
		return fmt.Errorf("%w: gateway %s cannot act for gateway %q", rpc.ErrDenied, c.Caller.Name, name)
	}
	return nil
}

// mayUnpin lets a gateway release its own pins, and other gateways' pins in a group that it owns.
// It may not release a node's pin, which may protect a clone that a server is running on.
func mayUnpin(s *meta.State, c Call) error {
	id := c.Request.(*rpc.RemovePinRequest).GetId()
	for _, p := range s.Pins.All() {
		if string(p.ID[:]) != string(id) {
			continue
		}
		_, holder := s.Owner(p.Point.Group)
		if p.Owner == c.Caller.String() || holder == c.Caller.Name && strings.HasPrefix(p.Owner, Gateway+"/") {
			return nil
		}
		return fmt.Errorf("%w: pin %s belongs to %s; release it at a provider", rpc.ErrDenied, p.ID, p.Owner)
	}

	return ErrNoObject
}

// mayAddDisk lets a group's owner add a standby disk, unless the group was failed over. A gateway
// that returns after a failover could otherwise overwrite the disk of the running server.
func mayAddDisk(s *meta.State, c Call) error {
	g, err := findGroup(s, c.Request.(*rpc.AddDiskRequest).GetDisk().GetGroup())
	switch {
	case err != nil:
		return err
	case !holds(s, g, c.Caller.Name):
		return foreign(s, g, c)
	case g.Gateway == chain.FailedOver(g.ID):
		return fmt.Errorf("%w: group %s was failed over; it can have no standby disks until a gateway has taken it again", rpc.ErrDenied, Title(g))
	}
	return nil
}
