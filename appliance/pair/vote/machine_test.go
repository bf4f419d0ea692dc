package vote

import (
	"encoding/json"
	"errors"
	"slices"
	"testing"
)

func TestPlannedSwitchCopiesOnlyTheDirtyMap(t *testing.T) {
	for _, clean := range []bool{true, false} {
		w := pairedWorld(noFlaw)
		a, b := &w.members[0].m, &w.members[1].m
		if err := b.CanSwitch(); a.CanSwitch() != nil || !errors.Is(err, ErrNotPrimary) {
			t.Fatalf("CanSwitch: %v on the primary, %v on the secondary", a.CanSwitch(), err)
		}

		takeover := b.Receive(*a.Yield(clean).Send)
		if !slices.Equal(takeover.Actions, []Action{StopMirror, StartGateway}) {
			t.Fatalf("the secondary does %q", takeover.Actions)
		}
		if s := b.Receive(*a.Receive(*b.Opened().Send).Send); s.Resync == 0 || s.Full == clean {
			t.Errorf("clean %v: %+v", clean, s)
		}
	}
}

func TestRebootedSecondaryGetsOnlyTheDirtyMap(t *testing.T) {
	w := pairedWorld(noFlaw)
	a := &w.members[0].m
	asked := a.LinkDown().Ask
	a.Voted(*asked, *asked)

	for range 2 { // the first resync is interrupted
		b, _ := Start(w.members[1].saved)
		b.LinkUp()
		joined := b.Receive(*a.LinkUp().Send)
		if s := a.Receive(*joined.Send); s.Resync == 0 || s.Full {
			t.Fatalf("%+v", s)
		}
		w.members[1].saved = *joined.Save
		a.LinkDown()
	}
}

func TestSecondaryVotesAfterTheLease(t *testing.T) {
	w := pairedWorld(noFlaw)
	if s := w.members[0].m.LinkDown(); s.Ask == nil || s.AskAfter != 0 || !w.members[0].m.View().NeedsLease {
		t.Errorf("primary: %+v", s)
	}

	b := &w.members[1].m
	s := b.LinkDown()
	if s.Save == nil || !slices.Equal(s.Actions, []Action{StopMirror}) || s.AskAfter <= Lease {
		t.Fatalf("secondary: %+v", s)
	}
	if again := b.Unanswered(*s.Ask); again.Ask == nil || again.AskAfter <= Lease {
		t.Errorf("second vote: %+v", again)
	}
	if _, s := Start(w.members[1].saved); s.AskAfter <= Lease {
		t.Errorf("after a restart: %+v", s)
	}
}

// The recorded partner may still win the vote, so a third machine's state decides nothing.
func TestThirdMachineDoesNotYieldForThePartner(t *testing.T) {
	w := pairedWorld(noFlaw)
	a := &w.members[0].m
	a.LinkDown()
	a.LinkUp()
	if s := a.Receive(Status{Record: Join(Copy{3})}); s.Save != nil || len(s.Actions) > 0 {
		t.Errorf("%+v", s)
	}
}

func TestForce(t *testing.T) {
	w := pairedWorld(noFlaw)
	joining, _ := Start(Join(Copy{3}))
	alone, _ := Adopt(Init(Copy{3}, 0))
	for m, want := range map[*Machine]error{
		&w.members[1].m: ErrPartnerAnswers,
		joining:         ErrIncomplete,
		alone:           ErrServing,
	} {
		if s, err := m.Force(); !errors.Is(err, want) || s.Save != nil {
			t.Errorf("%s: %v, want %v", m.own.State, err, want)
		}
	}

	// The primary has continued alone, and is off when the operator forces the secondary.
	a, b := &w.members[0].m, &w.members[1].m
	won := a.LinkDown().Ask
	saved := a.Voted(*won, *won).Save
	b.Voted(*b.LinkDown().Ask, *won)

	forced, err := b.Force()
	if err != nil || !slices.Equal(forced.Actions, []Action{StartGateway}) {
		t.Fatalf("%+v, %v", forced, err)
	}

	a, started := Start(*saved)
	if s := a.Voted(*started.Ask, *forced.Ask); len(started.Actions)+len(s.Actions) > 0 || a.own.State != Diverged {
		t.Fatalf("the former primary does %q and %q, and is %s", started.Actions, s.Actions, a.own.State)
	}

	a.LinkUp()
	if s := a.Receive(*b.LinkUp().Send); len(s.Actions) > 0 {
		t.Errorf("the diverged copy does %q", s.Actions)
	}
}

func TestRemoveRetiresTheSecondary(t *testing.T) {
	w := pairedWorld(noFlaw)
	if _, err := w.members[1].m.Remove(); !errors.Is(err, ErrNotPrimary) {
		t.Errorf("on the secondary: %v", err)
	}
	remove(&w, 0)
	w.settle()
	if a, b := &w.members[0], &w.members[1]; a.saved.State != Single || b.saved.State != Retired || a.m.Held() != (Ballot{}) || !w.acknowledges(0) {
		t.Errorf("%+v and %+v", a.saved, b.saved)
	}
}

func TestStoredRecord(t *testing.T) {
	const stored = `{"copy":"01000000-0000-0000-0000-000000000000","partner":"02000000-0000-0000-0000-000000000000",` +
		`"state":"stale","generation":4,"count":9,"mirrored":4,"outranked":5}`
	var r Record
	if err := json.Unmarshal([]byte(stored), &r); err != nil || r != (Record{Copy{1}, Copy{2}, Stale, 4, 9, 4, 5, 0, 0}) || r.Check() != nil {
		t.Errorf("%+v, %v", r, err)
	}
	if err := json.Unmarshal([]byte(`{"basis":2,"defects":1}`), &r); err != nil || r.basis() != 2 || !r.handedBack() || r.Check() != nil {
		t.Errorf("a role that was handed back: %+v, %v", r, err)
	}

	for _, bad := range []Record{
		{}, {
			Copy:       Copy{1},
			State:      "primary",
			Generation: 1,
		}, {Copy: Copy{1}, State: Alone}, {
			Copy:       Copy{1},
			State:      Paired,
			Generation: 2,
		},
		{Copy: Copy{1}, State: Alone, Generation: 1 << 63},
	} {
		if bad.Check() == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}

// A machine that has declined gives the role to its partner, and gets it back if the partner's copy
// has a defect.
func TestDeclinedRoleReturnsFromADefectivePartner(t *testing.T) {
	w := pairedWorld(noFlaw)
	a, b := &w.members[0].m, &w.members[1].m
	b.Receive(*a.Yield(true).Send)

	back := a.Receive(*b.Decline().Send)
	if !slices.Contains(back.Actions, StartGateway) || b.View().Serving {
		t.Fatalf("the partner does %q, and the machine that has declined is %+v", back.Actions, b.View())
	}
	if a.Accepts(1) {
		t.Fatal("a copy with a defect is served, although the other one has none")
	}

	b.Receive(*back.Send)
	if again := b.Receive(*a.Failed(1).Send); !slices.Contains(again.Actions, StartGateway) {
		t.Errorf("the machine that has declined does %q", again.Actions)
	}
}
