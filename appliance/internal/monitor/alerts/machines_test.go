package alerts

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestMachineRule(t *testing.T) {
	for _, c := range []struct {
		machine api.Protection
		want    string
	}{
		{api.Protection{State: api.ProtectionActive}, ""},
		{api.Protection{State: api.ProtectionComparing, Reason: "a reboot"}, ""},
		{api.Protection{State: api.ProtectionStopped, Reason: "stopped"}, ""},
		{api.Protection{State: api.ProtectionActive, Warnings: []string{"a disk was removed"}}, "machine web: a disk was removed"},
		{api.Protection{State: api.ProtectionOffline, Reason: "unreachable", Warnings: []string{"old"}}, "machine web: unreachable; old"},
	} {
		c.machine.Machine = "web"
		got := ""
		for _, o := range Evaluate(&Facts{Status: api.Status{Groups: []api.Group{{Name: "web", Protection: &c.machine}}}}) {
			if o.Rule == RuleMachine && o.Value > 0 {
				got = o.Text
			}
		}
		if got != c.want {
			t.Errorf("%+v: the alert is %q, want %q", c.machine, got, c.want)
		}
	}
}
