package rights

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// ErrNoObject says that a call names something that the State does not have. Where the State is the newest, the call harms
// nobody and its handler has the answer; elsewhere nobody can tell whose the object is.
var ErrNoObject = errors.New("the object of the call is not known here")

// Call is what is known of a call.
type Call struct {
	Caller  meta.Bearer
	Request any
	Clone   *rpc.Clone // that the request names; nil: there is none
	Gone    string     // a gateway that is known to be stopped or silent
}

// Allow returns nil when the call may go on. Errors: rpc.ErrDenied, ErrNoObject, rpc.ErrBadRequest for an object that is no ID,
// and for OpenSession *Taken and rpc.ErrOwned.
func (m Method) Allow(s *meta.State, c Call) error {
	if err := m.Who.Allow(c.Caller); err != nil || c.Caller.Role != Gateway {
		return err
	}
	return m.whose(s, c)
}

// check asks whether the object of a gateway's call is its own.
type check func(*meta.State, Call) error

func noObject(*meta.State, Call) error { return nil }

func owns(o object) check {
	return each(o, func(_ *meta.State, g meta.Group, gateway string) bool { return g.GatewayName == gateway })
}

func hasOwned(o object) check {
	return each(o, func(s *meta.State, g meta.Group, gateway string) bool { return s.HasOwned(g.ID, gateway) })
}

// each wants may of all groups of a call. One that is not known excuses none of the others.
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
				return foreign(g, c)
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

// Title is what people call a group: GATEWAY/NAME, or its ID while it has no owner.
func Title(g meta.Group) string {
	if g.GatewayName == "" {
		return g.ID.String()
	}
	return g.GatewayName + "/" + g.Name
}

func foreign(g meta.Group, c Call) error {
	return fmt.Errorf("%w: gateway %s does not hold group %s; run it at the gateway that does, or at a provider", rpc.ErrDenied, c.Caller.Name, Title(g))
}

func readsOnly(_ *meta.State, c Call) error {
	if c.Request.(*rpc.AutopilotRequest).GetSet() != nil {
		return operators.Allow(c.Caller)
	}
	return nil
}

// mayUnpin lets a gateway release its own pins, and those of other gateways in a group that it owns. A node's may carry a
// server that runs on a clone.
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

// mayAddDisk also keeps a gateway that comes back after a failover from having the disk of the running server follow again.
func mayAddDisk(s *meta.State, c Call) error {
	g, err := findGroup(s, c.Request.(*rpc.AddDiskRequest).GetDisk().GetGroup())
	switch {
	case err != nil:
		return err
	case g.GatewayName != c.Caller.Name:
		return foreign(g, c)
	case g.Gateway == chain.FailedOver(g.ID):
		return fmt.Errorf("%w: group %s was failed over; no disk follows it until a gateway has taken it again", rpc.ErrDenied, Title(g))
	}
	return nil
}
