package meta

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// TestObjects tracks bucket objects from creation to deletion, and across a snapshot.
func TestObjects(t *testing.T) {
	c := newCluster(t, 3)
	g := groupID(1)
	c.open(1, 2)
	c.commit(1)

	ids := func(n ...byte) (out []pack.ID) {
		for _, x := range n {
			out = append(out, packID(x))
		}
		return out
	}

	add := func(n byte) *AddObject {
		return &AddObject{Bucket: id(7), Object: Object{Group: g, ID: packID(n), Size: 1000, Catalogue: 900, Newest: 1}}
	}

	first := c.must(add(1)).Object
	if first.Number != 1 || first.ID != packID(1) || c.s.Objects.Bucket() != id(7) {
		t.Fatalf("first object %+v in bucket %s", first, c.s.Objects.Bucket())
	}
	if r := c.must(add(1)); !r.Repeat || r.Object != first {
		t.Errorf("the same object again: %+v", r)
	}

	c.must(add(2))

	for what, change := range map[string]func(*AddObject){
		"another bucket":      func(a *AddObject) { a.Bucket = id(8) },
		"no bucket":           func(a *AddObject) { clear(a.Bucket[:]) },
		"an unknown group":    func(a *AddObject) { a.Object.Group = groupID(99) },
		"a point to come":     func(a *AddObject) { a.Object.Newest = 2 },
		"too large":           func(a *AddObject) { a.Object.Size = 9 << 20 },
		"no catalogue":        func(a *AddObject) { a.Object.Catalogue = 1000 },
		"a number of its own": func(a *AddObject) { a.Object.Number = 9 },
	} {
		a := add(3)
		change(a)
		if r := c.do(a); r.Err == nil {
			t.Errorf("%s: taken", what)
		}
	}

	c.must(&MarkObjects{Mark: Drop, Numbers: []uint32{1}})
	if _, ok := c.s.Objects.ByNumber(1); !ok {
		t.Error("an object that is not condemned was dropped")
	}

	c.must(&MarkObjects{Mark: Condemn, Numbers: []uint32{1, 2, 55}})
	c.must(&MarkObjects{Mark: Spare, Numbers: []uint32{2}})
	r := c.must(&BanObjects{IDs: ids(1, 4)})
	if !slices.Equal(r.Banned, ids(4)) {
		t.Errorf("banned %v, want the one that is not known", r.Banned)
	}
	if err := c.do(add(4)).Err; !errors.Is(err, rpc.ErrMissing) {
		t.Errorf("a banned object: %v", err)
	}

	var b bytes.Buffer
	if _, err := c.s.WriteTo(&b); err != nil {
		t.Fatal(err)
	}

	back, err := Restore(bytes.NewReader(b.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(back.Objects.All(), c.s.Objects.All()) || back.Objects.Bucket() != c.s.Objects.Bucket() || !back.Objects.Has(packID(2)) {
		t.Errorf("after a snapshot %+v, want %+v", back.Objects.All(), c.s.Objects.All())
	}

	c.s = back
	c.must(&MarkObjects{Mark: Drop, Numbers: []uint32{1, 2}})
	if o := c.s.Objects.Of(g); len(o) != 1 || o[0].Number != 2 || c.s.Objects.Has(packID(1)) {
		t.Errorf("objects at the end: %+v", o)
	}
	if n := c.must(add(1)).Object.Number; n != 3 {
		t.Errorf("the next object has number %d, want 3", n)
	}
	if err := c.do(add(4)).Err; !errors.Is(err, rpc.ErrMissing) {
		t.Errorf("a banned object after a snapshot: %v", err)
	}

	for n := range bansMax {
		x := packID(1)
		x[1], x[2] = byte(n), byte(n>>8)
		c.must(&BanObjects{IDs: []pack.ID{x}})
	}

	if n := len(c.s.Objects.bans); n != bansMax {
		t.Errorf("%d bans are remembered, at most %d", n, bansMax)
	}
}
