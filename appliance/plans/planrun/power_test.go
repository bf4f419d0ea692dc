package planrun

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

//weir:extra
func TestMachineThatWasOffIsOnlyDefined(t *testing.T) {
	n, template := newNode(t), planned("template", 1, hook)
	template.Off, n.crashes = true, true
	n.begin(api.RunFailover, template, planned("web", 2, hook))
	n.finish()
	n.expect(api.ResultPassed, api.ResultDefined, api.ResultPassed)
	n.expectDomains("--inactive", "gw-template")

	if got := strings.TrimSpace(n.libvirt.Virsh(t, "list", "--all", "--autostart", "--name")); got != "gw-web" {
		t.Errorf("%q start with the host", got)
	}

	m := &n.run.Machines[0]
	n.run.State, m.Off, m.Phase, m.Result = api.RunRunning, false, api.MachinePending, ""
	n.finish()
	n.expectDomains("--autostart", "gw-template", "gw-web")
	n.expectOneStart()
}
