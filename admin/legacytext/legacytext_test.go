package legacytext

import (
	"errors"
	"testing"
)

func TestReleasedTexts(t *testing.T) {
	for alert, want := range map[string]string{
		"degraded: the failback of plan shop2 is held up: web: no space":     "plan shop2",
		"degraded: the failback of machine web is held up: it is held up: x": "machine web",
		"degraded: the bucket does not answer":                               "",
	} {
		if got := StalledFailback(alert); got != want {
			t.Errorf("%q is about %q, want %q", alert, got, want)
		}
	}

	if got := PlanCause("Hypervisor a.b has no bridge br0. Create it."); got != "Hypervisor a.b has no bridge br0" {
		t.Errorf("the cause is %q", got)
	}
	if !PlaceRefused("not a place for disks: /etc/passwd") || PlaceRefused("connection refused") {
		t.Error("a refused place is not distinguished from other errors")
	}
	if !LacksStandbyField(errors.New(`invalid request: json: unknown field "standby"`)) || LacksStandbyField(nil) {
		t.Error("the reply of release 0.3.0 is not distinguished from a success")
	}
}
