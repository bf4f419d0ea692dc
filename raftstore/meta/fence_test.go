package meta

import (
	"testing"

	"github.com/weirstor/weir/intercept/ident"
)

// A damaged log may be readable only up to an entry before a fence. A recovery must then use the
// notes, which have the later term.
func TestRecoveryPrefersTheLaterTerm(t *testing.T) {
	id := ident.GroupID{UUID: ident.UUID{1}}
	inTerm := func(term uint64) *State {
		s := New()
		s.groups[id] = newGroup(id, "main", 0, nil)
		s.groups[id].term = term
		return s
	}
	notes, log := inTerm(2), inTerm(1)
	if describe(nil, []*State{notes, log})[id] != notes {
		t.Error("the fence is lost")
	}
}
