package meta

import (
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/chain"
)

// commitStaged commits a part of a large round of group 1, as a gateway without a local copy does.
func (c *cluster) commitStaged() Entry {
	rc := c.next(1)
	part := rc.Volumes[0]
	part.Volume, part.Name = part.Volume.Staging(), "arriving/v"
	rc.Time, rc.Volumes = c.s.PointsOf(rc.Group).Head().Time, []chain.VolumeState{rc.Volumes[0], part}
	return c.must(c.command(rc)).Point
}

func TestStagedPointsDoNotDisplaceHistory(t *testing.T) {
	for name, rule := range map[string]Rule{"by count": {Last: 3}, "by hour": {Last: 1, Hourly: 3}} {
		t.Run(name, func(t *testing.T) {
			c := upgraded(t, rule)
			round := func(hour time.Duration) Entry { return c.dated(noon.Add(hour*time.Hour), noon.Add(hour*time.Hour)) }

			expect := func(want ...Entry) {
				t.Helper()
				if got := c.thinned(); !slices.Equal(got, want) {
					t.Fatalf("kept the points %v, want %v", pointNumbers(got), pointNumbers(want))
				}
			}

			first, second, third := round(0), round(1), round(2)
			for range 5 {
				expect(first, second, third, c.commitStaged())
			}

			c.commitStaged()
			inUse, head := c.commitStaged(), c.commitStaged()
			c.s = restored(t, snapshotOf(t, c.s))

			excess := c.s.Excess(groupID(1), MaxListItems, func(number uint64) bool { return number == inUse.Number })
			if want := []uint64{inUse.Number - 2, inUse.Number - 1}; !slices.Equal(excess, want) {
				t.Fatalf("after a restart, the points %v are to be deleted, want %v", excess, want)
			}

			expect(first, second, third, head)
			expect(second, third, round(3))
		})
	}
}

func pointNumbers(points []Entry) (numbers []uint64) {
	for _, e := range points {
		numbers = append(numbers, e.Number)
	}
	return numbers
}
