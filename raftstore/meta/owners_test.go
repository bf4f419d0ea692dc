package meta

import (
	"bytes"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// handedAround is a State with one group of gateway a, which has a point.
type handedAround struct {
	*State
	t     *testing.T
	point *chain.Commit
}

func newHandedAround(t *testing.T) handedAround {
	h := handedAround{New(), t, &chain.Commit{
		Group:    groupID(1),
		Timeline: ident.Timeline{UUID: ident.UUID{1}},
		First:    1,
		End:      1,
	}}
	h.do(&Init{Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Replicas: 1})
	h.do(&SetNode{Node{"n", "n/1", "n:1"}})
	h.take("a", 1, "main")
	h.do(&Commit{Group: groupID(1), Term: 1, Data: h.point.Encode()})
	return h
}

func (h handedAround) do(cmd Command) {
	h.t.Helper()
	if err := h.Apply(1, Encode(cmd)).Err; err != nil {
		h.t.Fatal(err)
	}
}

func (h handedAround) take(gateway string, id byte, groupName string) {
	h.t.Helper()
	h.do(&OpenSession{
		Group:       groupID(1),
		GroupName:   groupName,
		Gateway:     ident.UUID{id},
		GatewayName: gateway,
		Takeover:    true,
	})
}

func (h handedAround) reread(s *State) *State {
	h.t.Helper()
	var b bytes.Buffer
	_, err := s.WriteTo(&b)
	if err == nil {
		s, err = Restore(&b)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return s
}

func TestCutoverLeavesTheGroup(t *testing.T) {
	h := newHandedAround(t)
	for _, step := range []struct {
		what, gateway string
		id            byte
		groupName     string
		left          bool
	}{
		{"a new session", "a", 1, "main", false},
		{"a cutover", "a", 2, "main", true},
		{"the cutover again", "a", 2, "main", true},
		{"the way back", "a", 1, "main", false},
		{"a restore into a new folder", "a", 3, "", false},
		{"the session behind the restore", "a", 3, "main", false},
		{"another cutover", "a", 4, "main", true},
		{"a standby gateway", "b", 5, "", false},
	} {
		if h.take(step.gateway, step.id, step.groupName); h.HasNoWriter(groupID(1)) != step.left {
			t.Errorf("after %s: left is %v", step.what, !step.left)
		}
	}

	if h.Founder(groupID(1)) != "a" || !h.HasOwned(groupID(1), "a") || h.HasOwned(groupID(1), "c") {
		t.Errorf("holders are %+v", h.groups[groupID(1)].owners)
	}
}

// TestRightsLast checks that former owners and revoked keys survive snapshots and recoveries, and
// that a snapshot has no owners before the nodes have agreed on them.
func TestRightsLast(t *testing.T) {
	h := newHandedAround(t)
	h.take("b", 2, "")
	if h.reread(h.State).HasOwned(groupID(1), "a") {
		t.Error("a snapshot has a record that nodes of an earlier build cannot read")
	}

	h.do(h.UnsavedOwners()[0])
	h.take("c", 3, "")

	thief := Subject{"gateway", "x"}
	h.do(&SetKeys{
		Keys:   []Key{{Hash: KeyHash{1}, Subject: thief, Standing: Revoked}},
		Bans:   []Ban{{thief, 100}},
		Leaked: KeyHash{7},
	})

	h.do(&SetKeys{Keys: []Key{{Hash: KeyHash{1}, Subject: thief}}})
	only, err := h.ExtractGroup(groupID(1))
	if err != nil {
		t.Fatal(err)
	}

	states := map[string]*State{"snapshot": h.State}
	for name, r := range map[string]RecoveryInput{"notes": {Saved: []*State{h.reread(h.GroupMetadata())}}, "bucket": {Manifests: []*State{h.reread(only)}}} {
		r.Node, r.Points = Node{"n", "n/2", "n:1"}, []SurvivingPoint{{
			Group:  groupID(1),
			Number: 1,
			Commit: string(h.point.Encode()),
		}}
		if states[name], err = r.State(); err != nil {
			t.Fatal(err)
		}
	}

	for name, s := range states {
		if s = h.reread(s); !s.HasOwned(groupID(1), "a") || !s.HasOwned(groupID(1), "b") || s.Founder(groupID(1)) != "a" || !s.Roster().Closed(KeyHash{7}) {
			t.Errorf("%s: holders are %+v, closed: %v", name, s.groups[groupID(1)].owners, s.Roster().Closed(KeyHash{7}))
		}

		for k, want := range map[Key]KeyStatus{
			{Hash: KeyHash{1}, Subject: thief, Issued: 200}: Revoked,
			{Hash: KeyHash{2}, Subject: thief, Issued: 99}:  Revoked,
			{Hash: KeyHash{3}, Subject: thief, Issued: 100}: Accepted,
		} {
			if got, _ := s.Roster().Find(k); got.Standing != want {
				t.Errorf("%s: key %d is %s, want %s", name, k.Hash[0], got.Standing, want)
			}
		}
	}
}

func TestRecoveryKeepsACutover(t *testing.T) {
	h := newHandedAround(t)
	for _, cutOver := range []bool{false, true} {
		if cutOver {
			h.take("a", 2, "main")
		}

		s := h.State
		for range 2 {
			r := RecoveryInput{
				Node:   Node{"n", "n/2", "n:1"},
				Saved:  []*State{h.reread(s.GroupMetadata())},
				Points: []SurvivingPoint{{Group: groupID(1), Number: 1, Commit: string(h.point.Encode())}},
			}
			var err error
			if s, err = r.State(); err != nil || s.HasNoWriter(groupID(1)) != cutOver {
				t.Fatalf("left is not %v: %v", cutOver, err)
			}
		}
	}
}
