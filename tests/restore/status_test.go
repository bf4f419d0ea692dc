//weir:race-soak-only

package restore

import (
	"os"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/tests/testenv"
)

//weir:full-only
func TestStatusShowsARestore(t *testing.T) {
	s := startSeesaw(t)
	machine := func() api.MachineStatus {
		m, err := client.Do(t.Context(), s.gateway.Client, calls.GetMachineStatus, calls.OfMachine{Machine: "web"})
		s.must(err)
		return m
	}

	s.interrupt("half-written", func() {
		if list := s.weir("machine", "list"); !strings.Contains(list, "at-risk") || !strings.Contains(list, " restore\n") {
			t.Errorf("the list does not show the running restore:\n%s", list)
		}
		s.killGateway()
	})

	s.must(os.Rename(s.Images[1], s.Images[1]+".away")) // so that the gateway cannot finish the restore by itself
	s.gateway = s.start(s.gateway.Spec)

	testenv.Until(t, "the status reports the interrupted restore", func() bool {
		st, err := s.gateway.Client.Status(t.Context())
		s.must(err)
		return st.Health.State == api.HealthDegraded && strings.Contains(st.Health.Reason, "restore of machine web is not complete")
	})

	if m := machine(); m.State != api.MachineAtRisk || m.Operation != api.OperationRestore || !strings.HasPrefix(m.Next, "weir restore web") {
		t.Errorf("after the interruption: %+v", m)
	}

	s.must(os.Rename(s.Images[1]+".away", s.Images[1]))
	s.finish()
	testenv.Until(t, "the machine is protected again", func() bool { m := machine(); return m.State == api.MachineProtected && m.Operation == "" })
}
