package meta

import (
	"errors"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestDeleteGroup(t *testing.T) {
	c, g := newCluster(t, 1), groupID(1)
	c.open(1, 1)
	c.open(2, 1)
	head, del := c.commit(1, 1, 2), &DeleteGroup{Group: g, Term: c.term[g]}
	c.commit(2, 2)

	for _, keeps := range [][2]Command{
		{&SetLock{Group: g, Days: 1, Quota: 1}, &SetLock{Group: g, Shorten: true}},
		{&AddPin{Pin{ID: id(7), Point: head.Point, Owner: "node/a"}}, &RemovePin{id(7)}},
		{&AddDisk{Disk{
			ID:     id(8),
			Group:  g,
			Volume: ident.VolumeID{UUID: id(50)},
			Node:   "a",
			Kind:   "raw",
			Place:  "/x",
		}}, &RemoveDisk{id(8)}},
	} {
		c.must(keeps[0])
		c.refused(del, rpc.ErrInUse)
		c.must(keeps[1])
	}

	c.refused(&DeleteGroup{Group: g, Term: del.Term - 1}, rpc.ErrInUse)
	c.refused(&DeleteGroup{Group: groupID(3)}, rpc.ErrUnknown)
	late := c.command(c.next(1))

	if freed := c.must(del).Freed; !slices.Equal(freed, []pack.ID{packID(1)}) {
		t.Errorf("freed %v, want the pack that no other group has", freed)
	}

	c.must(&DeleteGroup{Group: groupID(2), Term: 1})
	c.s = restored(t, snapshotOf(t, c.s))
	c.must(del)
	c.refused(late, rpc.ErrDenied)
	c.refused(&OpenSession{Group: g, Gateway: id(1)}, rpc.ErrDenied)

	if c.s.GroupCount() != 0 {
		t.Errorf("%d groups are left", c.s.GroupCount())
	}
}

func TestNameOfAGroupIsTakenAgain(t *testing.T) {
	c := newCluster(t, 1)
	c.term[groupID(1)] = c.must(&OpenSession{
		Group:       groupID(1),
		GroupName:   "shop",
		Gateway:     id(1),
		GatewayName: "gw",
	}).Term

	c.commit(1)

	again := func(gateway string) error {
		return c.s.MayContinue(&OpenSession{
			Group:       groupID(2),
			GroupName:   "shop",
			Gateway:     id(1),
			GatewayName: gateway,
		}, ident.Point{}, ident.Point{}, false, 0)
	}

	if same, other := again("gw"), again("other"); !errors.Is(same, rpc.ErrOtherGroup) || other != nil {
		t.Errorf("by its gateway: %v; by another: %v", same, other)
	}

	last := c.next(1)
	last.Volumes = nil
	c.must(c.command(last))

	if err := again("gw"); err != nil {
		t.Errorf("when it has no volumes: %v", err)
	}
}
