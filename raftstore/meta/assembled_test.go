package meta

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

var writeJournalFixture = flag.Bool("write-journal-fixture", false, "write testdata/journal-0.7.0.snapshot")

func insertion(e Entry) *InsertPoint {
	return &InsertPoint{Group: e.Point.Group, Number: e.Number, Time: e.Time, Now: e.Time, Data: []byte(e.Data)}
}

// An assembled point is kept for a day, whether or not its wire packs were released, and displaces
// no point of the rule.
func TestAssembledPointsAreKeptForADay(t *testing.T) {
	for _, released := range []bool{false, true} {
		c := upgraded(t, Rule{Last: 2})
		at := func(after time.Duration) Entry { return c.dated(noon.Add(after), noon.Add(after)) }

		expect := func(want ...Entry) {
			t.Helper()
			if got := c.thinned(); !slices.Equal(got, want) {
				t.Fatalf("kept the points %v, want %v", pointNumbers(got), pointNumbers(want))
			}
		}

		all := []Entry{at(0), at(time.Second), at(2 * time.Second), at(3 * time.Second), at(4 * time.Second)}
		expect(all[3], all[4])
		if released {
			c.must(&Prune{[]PruneGroup{{Group: groupID(1), Release: all[4].Number}}})
		}

		for _, i := range []int{2, 0, 2} {
			if got := c.must(insertion(all[i])).Point; got != all[i] {
				t.Fatalf("inserted %+v, want %+v", got, all[i])
			}
		}

		c.must(&NamePoint{all[0].Point, "kept"})
		all[0].Name = "kept"
		c.s = restored(t, snapshotOf(t, c.s))
		expect(all[0], all[2], all[3], all[4])
		later := at(23 * time.Hour)
		expect(all[0], all[2], all[4], later)
		expect(all[0], later, at(25*time.Hour))
	}
}

func TestOldestUnusedAssembledPointGivesWay(t *testing.T) {
	c := upgraded(t, Rule{Last: 1})
	var all []Entry
	for i := range time.Duration(assembledMax + 3) {
		all = append(all, c.dated(noon.Add(i*time.Second), noon.Add(i*time.Second)))
	}
	c.thinned()

	// The points are assembled from the newest to the oldest.
	all = all[:assembledMax+2]
	slices.Reverse(all)
	for i, e := range all[:assembledMax+1] {
		cmd := insertion(e)
		cmd.Now = noon.Add(time.Hour + time.Duration(i)).UnixNano()
		c.must(cmd)
		if i == 0 {
			c.must(&NamePoint{e.Point, "kept"})
		}
	}

	numbers, err := c.s.Displaced(groupID(1), func(number uint64) bool { return number == all[1].Number })
	if err != nil || !slices.Equal(numbers, []uint64{all[2].Number}) {
		t.Fatalf("the points %v give way, %v; want %d", numbers, err, all[2].Number)
	}

	c.refused(insertion(all[assembledMax+1]), rpc.ErrInUse)
	c.must(&Prune{[]PruneGroup{{Group: groupID(1), Delete: numbers}}})
	c.must(insertion(all[assembledMax+1]))
}

func TestInsertPointRefusesAnotherPlace(t *testing.T) {
	c := upgraded(t, Rule{Last: 2})
	var all []Entry
	for i := range time.Duration(5) {
		all = append(all, c.dated(noon.Add(i*time.Second), noon.Add(i*time.Second)))
	}

	c.thinned()
	c.must(&Prune{[]PruneGroup{{Group: groupID(1), Release: all[4].Number}}})

	for _, number := range []uint64{0, all[3].Number, all[4].Number + 1} {
		cmd := insertion(all[1])
		cmd.Number = number
		if r := c.s.Apply(1000, Encode(cmd)); !errors.Is(r.Err, rpc.ErrUnknown) {
			t.Errorf("at the number %d: %v", number, r.Err)
		}
	}
}

// The fixture has all records of level 13.
func TestJournalSnapshotStaysReadable(t *testing.T) {
	const path = "testdata/journal-0.7.0.snapshot"
	if *writeJournalFixture {
		c := upgraded(t, Rule{Last: 1})
		first := c.dated(noon, noon)
		c.dated(noon.Add(time.Second), noon.Add(time.Second))
		c.thinned()
		c.must(&Upgrade{Level: LevelJournal})
		c.must(&SetJournalRule{SetMinuteRule{SetRule{groupID(1), Rule{Last: 1, Daily: 2}}}, 7200})
		c.must(&SetJournalDefaults{*defaultRule(Rule{Last: 5}), 3600})
		cmd := insertion(first)
		cmd.HasMachine, cmd.Machine = true, "{}"
		c.must(cmd)

		if err := os.WriteFile(path, snapshotOf(t, c.s), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	s := restored(t, b)
	first, _ := s.MachineAt(groupID(1), 1)
	second, _ := s.MachineAt(groupID(1), 2)
	lengths := [2]time.Duration{s.JournalOf(groupID(1)), s.DefaultJournalLength()}
	if lengths != [2]time.Duration{2 * time.Hour, time.Hour} || !s.PointsOf(groupID(1)).IsAssembled(1) || first != "{}" || second != "" {
		t.Errorf("journals of %v, definitions %q and %q", lengths, first, second)
	}
	if !bytes.Equal(snapshotOf(t, s), b) {
		t.Error("the snapshot is written differently")
	}
}
