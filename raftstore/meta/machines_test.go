package meta

import (
	"errors"
	"fmt"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

func (c *cluster) setMachine(definition string) *SetMachine {
	return &SetMachine{Group: groupID(1), Term: c.term[groupID(1)], Definition: definition}
}

// Each point keeps its definition, also in a snapshot and after a recovery from the replicas or
// from the bucket.
func TestMachineStaysWithItsPoints(t *testing.T) {
	c := newCluster(t, 1)
	c.open(1, 1)

	var points []SurvivingPoint
	want := []string{"", "bios", "bios", "uefi"}
	for _, definition := range want {
		c.must(c.setMachine("replaced before a point has it"))
		c.must(c.setMachine(definition))
		e := c.commit(1)
		points = append(points, SurvivingPoint{groupID(1), e.Number, e.Data})
	}

	c.must(c.setMachine("future"))
	stale := c.setMachine("of the former gateway")
	c.open(1, 1)
	c.refused(stale, rpc.ErrStaleTerm)

	manifest, err := c.s.ExtractGroup(groupID(1))
	if err != nil {
		t.Fatal(err)
	}

	states := map[string]*State{"live": c.s, "snapshot": restored(t, snapshotOf(t, c.s))}
	for name, in := range map[string]*RecoveryInput{
		"replicas": {Saved: []*State{restored(t, snapshotOf(t, c.s.GroupMetadata()))}, Points: points},
		"bucket":   {Manifests: []*State{restored(t, snapshotOf(t, manifest))}, Points: points},
	} {
		if states[name], err = in.State(); err != nil {
			t.Fatal(err)
		}
	}

	for name, s := range states {
		for number, definition := range append([]string{"uefi"}, want...) { // 0 is the newest point
			if got, err := s.MachineAt(groupID(1), uint64(number)); err != nil || got != definition {
				t.Errorf("%s, point %d: got %q, %v; want %q", name, number, got, err, definition)
			}
		}
		if _, err := s.MachineAt(groupID(1), 5); !errors.Is(err, rpc.ErrUnknown) {
			t.Errorf("%s, a point that does not exist: %v", name, err)
		}
	}
}

// A gateway cannot push out the definition of an old point, and definitions go with their points.
func TestMachineVersionsAreBounded(t *testing.T) {
	c := newCluster(t, 1)
	c.open(1, 1)
	var points []ident.Point
	for i := range MaxMachineVersions {
		c.must(c.setMachine(fmt.Sprint(i)))
		points = append(points, c.commit(1).Point)
	}

	c.refused(c.setMachine("one more"), rpc.ErrInUse)
	c.must(&Prune{Groups: []PruneGroup{{Group: groupID(1), Release: MaxMachineVersions}}})
	c.must(&DeletePoints{Points: points[1 : len(points)-1]})
	c.must(c.setMachine("one more"))

	if got, err := c.s.MachineAt(groupID(1), 1); got != "0" || len(c.s.groups[groupID(1)].machines) != 3 {
		t.Errorf("the first point has %q, %v; the group has %v", got, err, c.s.groups[groupID(1)].machines)
	}
}
