package recoveryplan

import (
	"cmp"
	"fmt"
	"strings"
)

// Draft returns a plan file that starts the groups in one step, for an administrator to edit. hypervisor may be empty.
func Draft(name, hypervisor string, networks, groups []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "name: %s\n", name)
	fmt.Fprintf(&b, "on: %q  # a name in the node's setting hypervisors\n", cmp.Or(hypervisor, "kvm1"))
	b.WriteString("objective: 15m  # until all checks have passed\n")
	b.WriteString("drill: {at: \"02:00\"}  # every night; remove the line for drills on request only\n")
	if len(networks) > 0 {
		b.WriteString("networks:  # the bridge at the standby site for each network of the machines\n")
	}
	for _, network := range networks {
		fmt.Fprintf(&b, "  %q: br0\n", network)
	}
	b.WriteString("# The machines of a step start together, and the next step starts when their checks have passed.\n")
	b.WriteString("# Checks: agent, \"port 10.0.0.5:443\", \"run COMMAND\", \"hook NAME\". A machine without checks never counts as passed.\n")
	b.WriteString("steps:\n")
	indent := "  - "
	for _, group := range groups {
		fmt.Fprintf(&b, "%s- {group: %q, check: []}\n", indent, group)
		indent = "    "
	}
	return b.String()
}
