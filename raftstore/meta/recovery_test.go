package meta

import (
	"errors"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// TestRemnant rebuilds a State from surviving points and a previous State's record of their group.
// Points keep their numbers and names, nothing is assigned twice, the old session must be reopened,
// and the gateway continues from the surviving head.
func TestRemnant(t *testing.T) {
	c := newCluster(t, 3)
	g, gw := groupID(1), id(9)
	c.term[g] = c.must(&OpenSession{Group: g, GroupName: "web", Gateway: gw, GatewayName: "gw"}).Term

	var all []SurvivingPoint
	for i := range 5 {
		rc := c.next(1)
		if i == 1 {
			rc.Name = "first"
		}
		all = append(all, SurvivingPoint{Group: g, Number: uint64(i + 1), Commit: string(rc.Encode())})
		c.must(c.command(rc))
	}

	points := c.s.PointsOf(g).List(0)
	if len(points) != 5 {
		t.Fatal(points)
	}

	c.must(&NamePoint{Point: points[2].Point, Name: "second"})

	for i := range byte(3) {
		c.must(&AddObject{
			Bucket: id(7),
			Object: Object{
				Group:     g,
				ID:        pack.ID{i},
				Size:      1000,
				Catalogue: 900,
				Newest:    uint64(i) + 3,
			},
		})
	}

	told, err := c.s.ExtractGroup(g)
	if err != nil {
		t.Fatal(err)
	}

	r := RecoveryInput{
		Cluster:   c.s.Cluster(),
		Node:      Node{Name: "n", ID: "n/1"},
		Bucket:    id(8),
		Replicas:  1,
		Manifests: []*State{told},
		Points:    []SurvivingPoint{all[3], all[1], all[2]},
		Objects:   map[uint32]bool{1: true, 3: true},
	}

	s, err := r.State()
	if err != nil {
		t.Fatal(err)
	}

	left := s.PointsOf(g).List(0)
	if len(left) != 3 || left[0].Name != "first" || left[1].Name != "second" || left[2].Point != points[3].Point || left[2].Number != 4 {
		t.Fatalf("points %+v", left)
	}

	info, _ := s.Group(g)
	if info.Name != "web" || info.Head != points[3].Point || info.Released != info.Number || info.Number <= 5 || !slices.Equal(info.Replicas, []string{"n"}) {
		t.Errorf("group %+v", info)
	}
	if o := s.Objects.All(); len(o) != 2 || o[1].Number != 3 || s.Objects.Bucket() != id(8) {
		t.Errorf("objects %+v in %s", o, s.Objects.Bucket())
	}
	if err := s.CheckTerm(g, c.term[g]); !errors.Is(err, rpc.ErrBadRequest) {
		t.Errorf("the session of before: %v", err)
	}

	again := &OpenSession{Group: g, GroupName: "web", Gateway: gw, GatewayName: "gw"}
	if err := errors.Join(s.MayOpen(again), s.MayContinue(again, points[3].Point, ident.Point{}, false, 0)); err != nil {
		t.Errorf("the gateway cannot continue: %v", err)
	}
	if err := s.MayContinue(again, points[4].Point, ident.Point{}, false, 0); err != nil {
		t.Errorf("a gateway that knows a point that is lost does not make it again: %v", err)
	}

	other := points[4].Point
	other.Timeline.UUID[0]++
	if err := s.MayContinue(again, other, ident.Point{}, false, 0); !errors.Is(err, rpc.ErrHistory) {
		t.Errorf("a gateway with another history: %v", err)
	}

	opened := s.Apply(2, Encode(again))
	if err := s.CheckTerm(g, opened.Term-1); !errors.Is(err, rpc.ErrStaleTerm) {
		t.Errorf("a session of after that was replaced: %v", err)
	}

	r.Manifests = nil
	if s, err = r.State(); err != nil {
		t.Fatal(err)
	}
	if err := s.MayOpen(&OpenSession{Group: g, Gateway: id(1)}); err != nil {
		t.Errorf("a group of which nobody knows the gateway: %v", err)
	}
}

// The manifests of two groups list an object of a third one, which was deleted. It is recovered
// once, and stays condemned even if only one manifest says so.
func TestRecoverObjectOfADeletedGroup(t *testing.T) {
	c := newCluster(t, 1)
	for i := range byte(3) {
		g := groupID(i + 1)
		c.term[g] = c.must(&OpenSession{
			Group:       g,
			GroupName:   string('a' + rune(i)),
			Gateway:     id(9),
			GatewayName: "gw",
		}).Term
	}

	owner := groupID(3)
	number := c.must(&AddObject{
		Bucket: id(7),
		Object: Object{
			Group:     owner,
			ID:        pack.ID{1},
			Size:      1000,
			Catalogue: 900,
		},
	}).Object.Number

	before, err := c.s.ExtractGroup(groupID(1), number)
	c.must(&DeleteGroup{Group: owner, Term: c.term[owner]})
	after, afterErr := c.s.ExtractGroup(groupID(2), number)
	if err := errors.Join(err, afterErr); err != nil {
		t.Fatal(err)
	}

	r := RecoveryInput{
		Node:      Node{Name: "n", ID: "n/1"},
		Bucket:    id(8),
		Manifests: []*State{before, after},
		Objects:   map[uint32]bool{number: true},
	}

	s, err := r.State()
	if err != nil {
		t.Fatal(err)
	}
	if o := s.Objects.All(); len(o) != 1 || o[0].Group != owner || !o[0].Condemned {
		t.Errorf("objects %+v", o)
	}
}
