package recoveryplan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Format returns the file of a plan, with comments for an administrator who edits it. It checks
// nothing; Parse does.
func Format(p api.RecoveryPlan) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	entries := slices.DeleteFunc(slices.Clone(p.Machines), func(m api.PlanMachine) bool { return m.Other })
	if p.Others != nil {
		entries = append(entries, p.Others.PlanMachine)
		entries[len(entries)-1].Other = true
	}

	slices.SortStableFunc(entries, func(a, b api.PlanMachine) int { return cmp.Compare(a.Step, b.Step) })
	line("name: %s", word(p.Name))
	on := ""
	if i := slices.IndexFunc(entries, func(m api.PlanMachine) bool { return !m.Serve }); i >= 0 && entries[i].Hypervisor != "" {
		on = entries[i].Hypervisor
		line("on: %q  # a name in the node's setting hypervisors", on)
	}

	if p.ObjectiveSeconds != 0 {
		line("objective: %s  # until all checks have passed", durationText(p.ObjectiveSeconds))
	}
	if p.Drill != nil {
		line("drill: %s  # remove the line for drills on request only", formatDrill(*p.Drill))
	}
	if p.DrillSpace != 0 && p.DrillSpace != defaultDrillSpace {
		line("drill_space: %s", sizeText(p.DrillSpace))
	}
	if len(p.Networks) > 0 {
		line("networks:  # the bridge or libvirt network at the standby site for each network of the machines")
	}

	for _, network := range slices.Sorted(maps.Keys(p.Networks)) {
		if bridge := p.Networks[network]; bridge != "" {
			line("  %q: %s", network, word(bridge))
		} else {
			line("  # %q: BRIDGE", network)
		}
	}

	if !p.SameNetworks {
		line("other_networks: none  # a network that is not listed stays unconnected; with same, it gets the bridge of its name")
	}
	if len(p.Exclude) > 0 {
		line("exclude: %s  # these need no plan", quotedList(p.Exclude))
	}

	if slices.ContainsFunc(entries, func(m api.PlanMachine) bool { return !m.Serve }) {
		line("# The machines of a step start together, and the next step starts when their checks have passed.")
		line("# The entry others stands for the protected machines that no plan names, including future ones. Name one as in {machine: db}.")
		line(`# Checks: agent, "port 10.0.0.5:443", "run COMMAND", "hook NAME". A machine without checks never counts as passed.`)
	}
	if slices.ContainsFunc(entries, func(m api.PlanMachine) bool { return m.Serve }) {
		line("# With serve, a gateway of the standby site serves the volumes of a group to hosts, and nothing is booted.")
	}

	line("steps:")
	for i, m := range entries {
		indent := "  - "
		if i > 0 && m.Step == entries[i-1].Step {
			indent = "    "
		}
		line("%s- %s", indent, formatMachine(m, p.Others, on))
	}

	return b.String()
}

// flowMapping is a YAML mapping on one line.
type flowMapping []string

func (f *flowMapping) addIf(wanted bool, key, value string) {
	if wanted {
		*f = append(*f, key+": "+value)
	}
}

func (f *flowMapping) text() string { return "{" + strings.Join(*f, ", ") + "}" }

func formatDrill(t api.Timetable) string {
	var f flowMapping
	f.addIf(t.EverySeconds != 0, "every", durationText(float64(t.EverySeconds)))
	f.addIf(t.At != "", "at", strconv.Quote(t.At))
	f.addIf(len(t.Days) > 0, "on", quotedList(t.Days))
	f.addIf(t.Zone != "", "zone", strconv.Quote(t.Zone))
	return f.text()
}

func formatMachine(m api.PlanMachine, others *api.PlanOthers, on string) string {
	f := flowMapping{"group: " + strconv.Quote(m.Group)}
	if m.Other && len(others.Hosts) > 0 {
		f[0] = "others: " + quotedList(others.Hosts)
	} else if m.Other {
		f[0] = "others: " + allHosts
	}

	if m.Serve {
		f = append(f, "serve: true")
		f.addIf(m.WaitSeconds != 0, "wait", durationText(m.WaitSeconds))
		f.addIf(m.Optional, "optional", "true")
		return f.text()
	}

	f.addIf(m.Hypervisor != on && m.Hypervisor != "", "on", strconv.Quote(m.Hypervisor))
	f.addIf(m.Start != "", "start", word(m.Start))
	f.addIf(m.Memory != 0, "memory", sizeText(m.Memory))
	f.addIf(m.CPUs != 0, "cpus", strconv.Itoa(m.CPUs))
	f.addIf(m.WithinSeconds != 0 && m.WithinSeconds != defaultWithin.Seconds(), "within", durationText(m.WithinSeconds))
	f.addIf(m.WaitSeconds != 0, "wait", durationText(m.WaitSeconds))
	f.addIf(m.Optional, "optional", "true")

	var checks []string
	for _, c := range m.Checks {
		checks = append(checks, c.String())
	}

	f = append(f, "check: "+quotedList(checks))
	return f.text()
}

// word quotes a text unless it is a plain name.
func word(text string) string {
	if bridgeName.MatchString(text) && !strings.EqualFold(text, "null") {
		return text
	}
	return strconv.Quote(text)
}

func quotedList(items []string) string {
	var quoted []string
	for _, item := range items {
		quoted = append(quoted, strconv.Quote(item))
	}
	return "[" + strings.Join(quoted, ", ") + "]"
}

func durationText(seconds float64) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(time.Duration(seconds * float64(time.Second)).String())
}

// sizeText does not round.
func sizeText(bytes int64) string {
	switch {
	case bytes%(1<<30) == 0:
		return fmt.Sprint(bytes>>30, "G")
	case bytes%(1<<20) == 0:
		return fmt.Sprint(bytes>>20, "M")
	}
	return fmt.Sprint(bytes)
}
