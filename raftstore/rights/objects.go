package rights

import (
	"fmt"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// object returns the IDs of the groups that a call refers to.
type object func(*meta.State, Call) ([][]byte, error)

type (
	withGroup  interface{ GetGroup() []byte }
	withPoint  interface{ GetPoint() *rpc.Point }
	withPoints interface{ GetPoints() []*rpc.Point }
	withID     interface{ GetId() []byte }
)

func theGroup(_ *meta.State, c Call) ([][]byte, error) {
	return [][]byte{c.Request.(withGroup).GetGroup()}, nil
}

func theGroupIfAny(s *meta.State, c Call) ([][]byte, error) {
	if len(c.Request.(withGroup).GetGroup()) == 0 {
		return nil, nil
	}
	return theGroup(s, c)
}

func bothGroups(_ *meta.State, c Call) ([][]byte, error) {
	r := c.Request.(*rpc.MoveDisksRequest)
	return [][]byte{r.GetFrom(), r.GetGroup()}, nil
}

func thePoint(_ *meta.State, c Call) ([][]byte, error) {
	return groupsOf(c.Request.(withPoint).GetPoint()), nil
}

func bothPoints(_ *meta.State, c Call) ([][]byte, error) {
	r := c.Request.(*rpc.ExplainPointRequest)
	return groupsOf(r.GetPoint(), r.GetSince()), nil
}

func allPoints(_ *meta.State, c Call) ([][]byte, error) {
	return groupsOf(c.Request.(withPoints).GetPoints()...), nil
}

func thePin(_ *meta.State, c Call) ([][]byte, error) {
	return groupsOf(c.Request.(*rpc.AddPinRequest).GetPin().GetPoint()), nil
}

func theClone(_ *meta.State, c Call) ([][]byte, error) { return groupsOf(c.Clone.GetPoint()), nil }

// pointAndClone returns the groups of the point to be served and of the existing clone of the same
// name, which the call would replace.
func pointAndClone(_ *meta.State, c Call) ([][]byte, error) {
	r := c.Request.(*rpc.ServeCloneRequest)
	if r.GetPoint() == nil && !r.GetCheck() { // the node would choose a point itself
		return nil, fmt.Errorf("%w: no point given", rpc.ErrBadRequest)
	}
	return groupsOf(r.GetPoint(), c.Clone.GetPoint()), nil
}

func theDisk(s *meta.State, c Call) ([][]byte, error) {
	id, err := rpc.ToUUID(c.Request.(withID).GetId())
	if err != nil {
		return nil, fmt.Errorf("disk: %w", err)
	}
	d, ok := s.Disks.Get(id)
	if !ok {
		return nil, ErrNoObject
	}
	return [][]byte{d.Group.UUID[:]}, nil
}

func groupsOf(points ...*rpc.Point) (groups [][]byte) {
	for _, p := range points {
		if p != nil {
			groups = append(groups, p.GetGroup())
		}
	}
	return groups
}

// Target returns a human-readable name for the object of a call: a group, a name, or "cluster".
func Target(s *meta.State, c Call) string {
	var groups [][]byte
	switch r := c.Request.(type) {
	case withGroup:
		groups = [][]byte{r.GetGroup()}
	case withPoint:
		groups = groupsOf(r.GetPoint())
	case withPoints:
		groups = groupsOf(r.GetPoints()...)
	case *rpc.AddPinRequest:
		groups = groupsOf(r.GetPin().GetPoint())
	case *rpc.AddDiskRequest:
		groups = [][]byte{r.GetDisk().GetGroup()}
	case *rpc.RemovePinRequest:
		id, _ := rpc.ToUUID(r.GetId())
		return "pin " + id.String()
	case withID:
		groups, _ = theDisk(s, c)
	}

	for _, id := range groups {
		if g, err := findGroup(s, id); err == nil {
			return Title(g)
		}
	}

	if r, ok := c.Request.(*rpc.OpenSessionRequest); ok {
		return r.GetGatewayName() + "/" + r.GetGroupName()
	}
	if r, ok := c.Request.(interface{ GetName() string }); ok && r.GetName() != "" {
		return r.GetName()
	}
	return "cluster"
}
