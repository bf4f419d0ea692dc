package rights

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestGroupWithoutOwnerNeedsAGrant(t *testing.T) {
	first, second := ident.GroupID{UUID: ident.UUID{1}}, ident.GroupID{UUID: ident.UUID{2}}
	r := meta.RecoveryInput{Node: meta.Node{Name: "n", ID: "n/1", Address: "n:1"}}
	for _, g := range []ident.GroupID{first, second} {
		c := chain.Commit{Group: g, Timeline: ident.Timeline(g), First: 1, End: 1}
		r.Points = append(r.Points, meta.SurvivingPoint{Group: g, Number: 1, Commit: string(c.Encode())})
	}

	s, err := r.State()
	if err != nil {
		t.Fatal(err)
	}

	grant, err := s.Grant(second, "b", false)
	if err == nil {
		err = s.Apply(2, meta.Encode(grant)).Err
	}
	if err != nil {
		t.Fatal(err)
	}

	// The refusal is not rpc.ErrOwned, which would make the volumes of the true owner read-only.
	for name, want := range map[string]error{"a": rpc.ErrDenied, "b": nil} {
		c := Call{Caller: meta.Subject{Role: Gateway, Name: name}, Request: &rpc.OpenSessionRequest{Group: second.UUID[:], GatewayName: name}}
		if err := mayOpen(s, c); !errors.Is(err, want) {
			t.Errorf("gateway %s: %v, want %v", name, err, want)
		}
	}
}

func TestGroupNameCannotPassForAnotherGroup(t *testing.T) {
	id := ident.NewUUID()
	for name, want := range map[string]error{
		"main":      ErrNoObject,
		"gb/main":   rpc.ErrDenied,
		id.String(): rpc.ErrDenied,
	} {
		c := Call{
			Caller: meta.Subject{Role: Gateway, Name: "a"},
			Request: &rpc.OpenSessionRequest{
				Group:       id[:],
				GatewayName: "a",
				GroupName:   name,
			},
		}
		if err := mayOpen(meta.New(), c); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", name, err, want)
		}
	}
}
