package planrun

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

func TestUEFIVariablesOnOldLibvirt(t *testing.T) {
	c := readinessCheck{hosts: newHostSet(offlineNode(t).engine.Hypervisors)}
	defer c.hosts.close()
	c.checkMachine(t.Context(), c.hosts["kvm1"], hypervisor.Host{VariablesOnlyInFiles: true}, "gw/db", "gw-db", api.MachineDefinition{UEFIVariables: "db-nvram"})
	if !strings.Contains(fmt.Sprint(c.Warnings), "older than 8.5") {
		t.Error(c.Warnings)
	}
}
