package meta

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
)

// Points of 256 volumes of which one changes take a fraction of their commits, come back whole whichever others are deleted, and
// leave nothing behind.
func TestPointsOfManyVolumes(t *testing.T) {
	const points, bytesPerPointMax = 600, 1000
	c, rnd := newCluster(t, 1), rand.New(rand.NewPCG(1, 2))
	c.must(&Upgrade{Level: LevelDeltas})
	c.open(1, 1)
	g := c.s.groups[groupID(1)]
	volumes := make([]chain.VolumeState, 256)
	for i := range volumes {
		volumes[i] = chain.VolumeState{Volume: ident.VolumeID{UUID: ident.NewUUID()}, Name: fmt.Sprintf("volume-%d", i), Size: 1 << 40,
			BlockSize: 512, State: leaf.State{Lo: rnd.Uint64(), Hi: rnd.Uint64()}}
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
