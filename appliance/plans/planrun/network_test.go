package planrun

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestStaticAddressIsNotOffered(t *testing.T) {
	m := planned("db", 1, api.PlanCheck{
		Kind:     api.CheckPort,
		Argument: "10.0.0.1:1",
		Static:   true,
	}, api.PlanCheck{Kind: api.CheckPort, Argument: "10.0.0.2:1"})
	if got := fmt.Sprint(checkedAddresses(m.PlanMachine)); got != "[10.0.0.2]" {
		t.Errorf("DHCP offers %s", got)
	}
}

func TestRareWarningsComeFirst(t *testing.T) {
	got := definitionWarnings([]string{"a", "b"}, map[string]api.MachineDefinition{"a": {Warnings: []string{"CD"}}, "b": {Warnings: []string{"CD", "TPM"}}})
	if !slices.Equal(got, []string{"b: TPM", "a, b: CD"}) {
		t.Errorf("warnings %q", got)
	}
}
