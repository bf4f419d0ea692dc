package meta

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// Points of 256 volumes in which one changes take a fraction of their commits' size, are
// reconstructed correctly whichever others are deleted, and leave nothing behind.
func TestPointsOfManyVolumes(t *testing.T) {
	const points, bytesPerPointMax = 600, 1000
	c, rnd := newCluster(t, 1), rand.New(rand.NewPCG(1, 2))
	c.must(&Upgrade{Level: LevelDeltas})
	c.open(1, 1)
	g := c.s.groups[groupID(1)]

	volumes := make([]chain.VolumeState, 256)
	for i := range volumes {
		volumes[i] = chain.VolumeState{
			Volume:    ident.VolumeID{UUID: ident.NewUUID()},
			Name:      fmt.Sprintf("volume-%d", i),
			Size:      1 << 40,
			BlockSize: 512,
			State:     leaf.State{Lo: rnd.Uint64(), Hi: rnd.Uint64()},
		}
	}

	made, before := make([]ident.Point, points), heap()
	for i := range made {
		volumes[i%256].State, volumes[7].Partial = leaf.State{Lo: rnd.Uint64(), Hi: rnd.Uint64()}, i < 20
		rc := c.next(1)
		if rc.Time = int64(i); i%97 != 96 { // short commits lie between the long ones
			rc.Volumes = volumes
		}
		g.append(rc, string(rc.Encode()), rc.Time)
		made[i] = rc.Point()
	}

	each := (heap() - before) / points
	if t.Logf("%d bytes for each point", each); each > bytesPerPointMax {
		t.Errorf("want at most %d", bytesPerPointMax)
	}

	g.released = g.numbers
	history := c.s.PointsOf(g.id).History()
	clone := c.s.Clone()

	for _, i := range rnd.Perm(points - 1) {
		if p, _ := g.find(made[i]); g.sealedAt(p) != int64(i) {
			t.Fatalf("point %d was sealed at %d", i, g.sealedAt(p))
		}
		c.index++
		if r := c.s.Apply(c.index, Encode(&DeletePoints{Points: made[i : i+1]})); r.Err != nil { // it compares the digest
			t.Fatal(r.Err)
		}
	}

	if n := g.tree.Len(); n != 1 {
		t.Errorf("%d points are left", n)
	}

	var snapshot bytes.Buffer
	if _, err := clone.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if each := snapshot.Len() / points; each > bytesPerPointMax {
		t.Errorf("%d bytes of snapshot for each point", each)
	}

	restored, err := Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}

	for i, number := range history.Numbers() {
		if rc, err := history.Commit(number); err != nil || rc.Point() != made[i] || restored.Number(made[i]) != number {
			t.Fatalf("point %d is another in the history, or after a restore (%v)", number, err)
		}
	}
}

// wide returns the next commit of group 1 with 16 volumes, of which one differs from those of other
// commits.
func (c *cluster) wide() *chain.Commit {
	rc := c.next(1)
	for i := range byte(15) {
		rc.Volumes = append(rc.Volumes, chain.VolumeState{
			Volume:    ident.VolumeID{UUID: id(60 + i)},
			Name:      "w",
			BlockSize: 512,
		})
	}
	rc.Volumes[rc.End/10%16].Size = int64(rc.End) << 9
	return rc
}

func TestDeltasWaitForTheirLevel(t *testing.T) {
	c := newCluster(t, 1)
	c.open(1, 1)
	for range 5 {
		c.must(c.command(c.wide()))
	}

	want := c.s.PointsOf(groupID(1)).List(0)
	for i, whole := range []int{5, 1} {
		c.must(&Upgrade{Level: uint32(LevelDeltas - 1 + i)})
		b, found := snapshotOf(t, c.s), 0
		for _, e := range want {
			found += bytes.Count(b, []byte(e.Data))
		}
		if c.s = restored(t, b); found != whole || !slices.Equal(c.s.PointsOf(groupID(1)).List(0), want) {
			t.Errorf("level %d: %d whole commits in a snapshot, want %d; or other points", c.s.Level(), found, whole)
		}
	}

	rc := c.wide()
	cmd := &DeltaCommit{ShiftedCommit{Commit: *c.command(rc)}}
	cmd.Data = chain.Delta(cmd.Data, []byte(want[4].Data))

	if got := c.must(cmd).Point.Point; got != rc.Point() {
		t.Errorf("the delta of %s makes %s", rc.Point(), got)
	}

	c.must(c.command(c.wide()))
	c.refused(cmd, ErrDelta) // against this head it would look like a fork, which fences a gateway
}

// A damaged store can hand a recovery its points in any order.
func TestDeltasOutOfOrder(t *testing.T) {
	c := newCluster(t, 1)
	c.open(1, 1)
	var made []*chain.Commit
	for range 8 {
		made = append(made, c.must(c.command(c.wide())).Commit)
	}

	ps := newPoints(groupID(1))
	for _, i := range []int{1, 2, 5, 6, 3, 0, 5, 7, 4} {
		ps.append(made[i], string(made[i].Encode()), 0)
	}

	for _, rc := range made {
		if _, err := ps.kept(rc.Point()); err != nil {
			t.Error(err)
		}
	}
}
