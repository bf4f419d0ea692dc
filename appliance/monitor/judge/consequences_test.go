package judge

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// An alert that an incident explains is not mailed, so the failback of shop must not explain that
// of shop2.
func TestStalledFailbackExplainsOnlyItsOwnAlert(t *testing.T) {
	run := api.FailbackRun{FailbackScope: api.FailbackScope{Plan: "shop"}, Machines: []api.FailbackMachine{{GroupID: "1"}}}
	site := SiteVerdict{
		status:  &api.Status{Failbacks: []api.FailbackRun{run}},
		Members: []Member{{api.MachineStatus{GroupID: "1"}, api.SiteFailbackStalled}},
	}

	for _, c := range []struct {
		failback, text string
		want           bool
	}{
		{"plan shop", "any wording", true},
		{"plan shop2", "the failback of plan shop2 is held up: no space", false},
		{"machine shop", "the failback of machine shop is held up: no space", false},
		{"", "a disk has failed during the failback of plan shop", false},
	} {
		alert := api.Alert{Rule: api.RuleHealth, Subject: "system", Failback: c.failback, Text: c.text}
		if got := site.Explains(alert, nil); got != c.want {
			t.Errorf("%q is explained: %t, want %t", c.text, got, c.want)
		}
	}
}
