package api

import (
	"strings"
	"testing"
)

func TestAdviceForTheReturn(t *testing.T) {
	for want, e := range map[string]Elsewhere{
		"weir failback gw1/shop": {From: "gw1/shop", Holder: "dr"},
		"weir failback web": {
			From:       "dr/web",
			Holder:     "dr",
			FailedOver: true,
			Machine:    "web",
			VM:         true,
		},
		"weir restore db --at latest --disk NAME=DEVICE": {
			From:       "dr/db",
			Holder:     "dr",
			FailedOver: true,
			Machine:    "db",
		},
	} {
		if e.ReturnCommand() != want || !strings.Contains(e.Action(), want) {
			t.Errorf("%+v: got %q and %q, want %q", e, e.ReturnCommand(), e.Action(), want)
		}
	}
}

func TestAdviceLeadsWithTheStepThatFits(t *testing.T) {
	for want, e := range map[string]Elsewhere{
		"run on p1:\n  weir migrate cutover gw1/shop": {},
		":\n  weir migrate domain shop\nto serve":     {Defined: true},
		":\n  weir migrate domain shop\nto protect":   {Machine: "shop"},
		":\n  weir migrate domain shop\nto go back":   {Local: true},
		":\n  weir group restore --from gw1/shop\n":   {Handover: true},
		"run on p1:\n  weir failback gw1/shop":        {Holder: "gw2"},
	} {
		e.From, e.Node = "gw1/shop", "p1"
		advice := Migration{Group: "shop", Elsewhere: &e}.Advice()
		if before, _, found := strings.Cut(advice, want); !found || strings.Contains(before, "\n") {
			t.Errorf("%+v: the first step is not %q:\n%s", e, want, advice)
		}
	}
}

func TestGroupsShareTheirSteps(t *testing.T) {
	advice := ArrivalAdvice(Arrival{Elsewhere: Elsewhere{From: "gw1/a"}}, Arrival{Elsewhere: Elsewhere{From: "gw1/b"}})
	if !strings.Contains(advice, "gw1/a\n  weir migrate cutover gw1/b\n") || strings.Count(advice, "run on gw1:") != 1 {
		t.Error(advice)
	}
}
