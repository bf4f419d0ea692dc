package meta

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

var writeKeyedFixture = flag.Bool("write-keyed-fixture", false, "write testdata/keyed-0.9.0.snapshot")

func testKey(n byte) leaf.Key {
	key, _ := leaf.KeyOf(bytes.Repeat([]byte{n}, leaf.KeyBytes)) // it has the right size
	return key
}

// nextIn returns the next commit of group 1, with the given scheme.
func (c *cluster) nextIn(scheme leaf.Scheme, packs ...byte) *chain.Commit {
	rc := c.next(1, packs...)
	rc.Volumes[0].Scheme = scheme
	return rc
}

func (c *cluster) commitIn(scheme leaf.Scheme, packs ...byte) Entry {
	return c.must(c.command(c.nextIn(scheme, packs...))).Point
}

// The fixture has all records of level 14.
func TestKeyedSnapshotStaysReadable(t *testing.T) {
	const path = "testdata/keyed-0.9.0.snapshot"
	key := testKey(1)
	if *writeKeyedFixture {
		c := upgraded(t, Rule{Last: 5})
		c.commit(1)
		c.must(&SetLeafKey{key})
		c.must(&SetLeafKey{testKey(2)})
		c.commitIn(key.Below(7))
		if err := os.WriteFile(path, snapshotOf(t, c.s), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	s := restored(t, b)
	head, err := s.PointsOf(groupID(1)).Head().Commit()
	if err != nil || head.Volumes[0].Scheme != key.Below(7) || s.LeafKey() != key || s.Level() != LevelKeyed {
		t.Errorf("head %+v, %v; the cluster has %s at level %d", head, err, s.LeafKey(), s.Level())
	}
}

func TestSchemesMustFollowTheHead(t *testing.T) {
	key, other := testKey(1), testKey(2)
	c := upgraded(t, Rule{Last: 5})
	expect := func(scheme leaf.Scheme, want error) {
		t.Helper()
		if err := c.s.CheckSchemes(c.nextIn(scheme)); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", scheme, err, want)
		}
	}

	expect(key.Scheme(), rpc.ErrBadRequest)
	c.must(&SetLeafKey{key})
	c.must(&SetLeafKey{other})
	expect(leaf.Scheme{}, nil)
	expect(key.Scheme(), nil)
	expect(other.Scheme(), rpc.ErrBadRequest)

	c.commitIn(key.Below(7))
	expect(key.Below(7), nil)
	expect(key.Below(8), nil)
	expect(key.Below(6), rpc.ErrBadRequest)
	expect(leaf.Scheme{}, rpc.ErrBadRequest)

	// A repeated recovery can leave a group with another key than the cluster's.
	c.s.leafKey = other
	expect(key.Scheme(), nil)
	expect(other.Scheme(), rpc.ErrBadRequest)
	if c.s.LeafKeyOf(groupID(1)) != key || c.s.LeafKeyOf(groupID(2)) != other {
		t.Error("a group does not continue with the key of its head, or else with the cluster's")
	}
}

func TestRecoveryFindsTheLeafKey(t *testing.T) {
	key := testKey(1)
	c := upgraded(t, Rule{Last: 5})
	c.must(&SetLeafKey{key})
	unkeyed, keyed := c.commit(1), c.commitIn(key.Scheme())
	manifest, err := c.s.ExtractGroup(groupID(1))
	if err != nil {
		t.Fatal(err)
	}

	for source, input := range map[string]RecoveryInput{
		"saved metadata": {Saved: []*State{restored(t, snapshotOf(t, c.s.GroupMetadata()))}},
		"manifest":       {Manifests: []*State{restored(t, snapshotOf(t, manifest))}},
		"point":          {Points: []SurvivingPoint{{groupID(1), keyed.Number, keyed.Data}}},
		"dropped point":  {LeafKey: key},
	} {
		input.Points = append(input.Points, SurvivingPoint{groupID(1), unkeyed.Number, unkeyed.Data})
		s, err := input.State()
		if err != nil || s.LeafKey() != key || s.Level() != LevelKeyed {
			t.Errorf("from a %s: %s at level %d, %v", source, s.LeafKey(), s.Level(), err)
		}
	}
}

func TestConversionDoesNotDisplaceHistory(t *testing.T) {
	key := testKey(1)
	for name, rule := range map[string]Rule{"by count": {Last: 2}, "by hour": {Last: 2, Hourly: 3}} {
		t.Run(name, func(t *testing.T) {
			c := upgraded(t, rule)
			c.must(&SetLeafKey{key})
			expect := func(want ...Entry) {
				t.Helper()
				if got := c.thinned(); !slices.Equal(got, want) {
					t.Fatalf("kept the points %v, want %v", pointNumbers(got), pointNumbers(want))
				}
			}

			first, second := c.dated(noon, noon), c.dated(noon.Add(time.Second), noon.Add(time.Second))
			for boundary := range int64(4) {
				expect(first, second, c.commitIn(key.Below(1+boundary)))
			}

			// A piece with writes is an ordinary point.
			written := c.commitIn(key.Below(9), 1)
			last := c.commitIn(key.Scheme())
			if kept := c.thinned(); !slices.Equal(kept[len(kept)-3:], []Entry{second, written, last}) {
				t.Errorf("kept the points %v", pointNumbers(kept))
			}
		})
	}
}

// An idle group is failed over at a point that has only a piece, and its failback needs that point.
func TestConvertingPointOfAFailoverIsKept(t *testing.T) {
	key := testKey(1)
	c := upgraded(t, Rule{Last: 5})
	c.must(&SetLeafKey{key})
	first, failover := c.commitIn(leaf.Scheme{}, 1), c.commitIn(key.Scheme())

	c.tl = ident.Timeline{UUID: ident.NewUUID()}
	want := []Entry{first, failover, c.commitIn(key.Scheme(), 2)}
	if got := c.thinned(); !slices.Equal(got, want) {
		t.Errorf("kept the points %v, want %v", pointNumbers(got), pointNumbers(want))
	}
}

// A short commit is read without its predecessors, and takes only its key's size more memory.
func TestShortKeyedCommitsAreStoredWhole(t *testing.T) {
	size := func(scheme leaf.Scheme) int {
		c := upgraded(t, Rule{Last: 5})
		c.commitIn(scheme, 1)
		want := c.commitIn(scheme, 2)

		points := restored(t, snapshotOf(t, c.s)).PointsOf(groupID(1))
		stored, _ := points.tree.Back()
		if stored.delta() || points.Head() != want {
			t.Errorf("%s: the commit is a delta, or has changed", scheme)
		}
		return len(stored.data)
	}

	if more := size(testKey(1).Scheme()) - size(leaf.Scheme{}); more > leaf.KeyBytes+1 {
		t.Errorf("a keyed point takes %d bytes more", more)
	}
}
