package meta

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// TestMayContinue covers the histories that a gateway may present.
func TestMayContinue(t *testing.T) {
	id := func(n byte) ident.GroupID { return ident.GroupID{UUID: ident.UUID{n}} }
	head := ident.Point{Group: id(1), Timeline: ident.Timeline{UUID: ident.UUID{9}}, End: 10}
	other, later, elsewhere := head, head, head
	other.Digest[0], later.End, elsewhere.Timeline.UUID[0] = 1, 20, 8
	elsewhere.End = 20
	owner := ident.UUID{7}
	s := New()
	s.groups[id(1)] = &group{Points: newPoints(id(1)), name: "main", gateway: owner, gatewayName: "gw", term: 3}
	s.groups[id(1)].head = head
	s.groups[id(2)] = &group{Points: newPoints(id(2)), name: "main", gatewayName: "gw2"}

	for name, c := range map[string]struct {
		group       ident.GroupID
		gateway     string
		known, sent ident.Point
		apart       bool
		id          ident.UUID
		term        uint64
		want        error
	}{
		"knows the head":                 {group: id(1), known: head},
		"sent the head":                  {group: id(1), known: other, sent: head},
		"knows another point":            {group: id(1), known: other, want: rpc.ErrHistory},
		"sent another point":             {group: id(1), known: ident.Point{}, sent: other, want: rpc.ErrHistory},
		"knows nothing of a head":        {group: id(1), want: rpc.ErrHistory},
		"empty group, nothing known":     {group: id(2)},
		"went back to an earlier point":  {group: id(1), id: owner, known: later},
		"the same, of another gateway":   {group: id(1), known: later, want: rpc.ErrHistory},
		"behind, on another timeline":    {group: id(1), id: owner, known: elsewhere, term: 3, want: rpc.ErrHistory},
		"the same, and forgot a session": {group: id(1), id: owner, known: elsewhere, term: 4},
		"went back to before its points": {group: id(2), known: head},
		"went back to before the group":  {group: id(3), gateway: "x", known: head},
		"another group in its place":     {group: id(3), gateway: "gw", known: head, want: rpc.ErrHistory},
		"new group":                      {group: id(3), gateway: "x"},
		"new group of a used name":       {group: id(3), gateway: "gw", want: rpc.ErrOtherGroup},
		"the same, apart":                {group: id(3), gateway: "gw", apart: true},
		"name of a group without points": {group: id(3), gateway: "gw2"},
	} {
		err := s.MayContinue(&OpenSession{
			Group:       c.group,
			Gateway:     c.id,
			GroupName:   "main",
			GatewayName: c.gateway,
		}, c.known, c.sent, c.apart, c.term)
		if !errors.Is(err, c.want) || (c.want == nil) != (err == nil) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}
