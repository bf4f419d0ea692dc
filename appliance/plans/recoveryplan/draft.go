package recoveryplan

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// NIC is a network interface of a machine.
type NIC struct {
	api.MachineNIC
	Physical bool // its network has only the name of a server's card, which says nothing about a bridge
}

// NICsOf returns the interfaces of a machine of a kind.
func NICsOf(kind string, m api.Machine) (nics []NIC) {
	for _, nic := range m.Definition.NICs {
		nics = append(nics, NIC{nic, kind == api.SourceServer})
	}
	return nics
}

// Draft returns a plan that starts the groups, and the other machines unless others is nil, in one
// step. nics are the interfaces of them all. A network for which an administrator has to choose a
// bridge is mapped to "". Later networks stay unconnected, so that a source host cannot choose a
// bridge of the standby site.
func Draft(name, hypervisor string, nics []NIC, groups []string, others *api.PlanOthers) api.RecoveryPlan {
	p := api.RecoveryPlan{
		Name:             name,
		ObjectiveSeconds: 900,
		Drill:            &api.Timetable{At: "02:00"},
		DrillSpace:       defaultDrillSpace,
		Networks:         map[string]string{},
	}

	for _, nic := range nics {
		network := NetworkOf(nic.MachineNIC)
		p.Networks[network] = cmp.Or(p.Networks[network], NetworkMap{Same: !nic.Physical}.Bridge(nic.MachineNIC))
	}

	if len(p.Networks) == 1 { // a guess cannot join two networks
		network := NetworkOf(nics[0].MachineNIC)
		p.Networks[network] = cmp.Or(p.Networks[network], "br0")
	}

	m := api.PlanMachine{Step: 1, Hypervisor: cmp.Or(hypervisor, "kvm1"), WithinSeconds: defaultWithin.Seconds()}
	if others != nil {
		p.Others = &api.PlanOthers{PlanMachine: m, Hosts: others.Hosts}
	}

	for _, m.Group = range groups {
		p.Machines = append(p.Machines, m)
	}

	return p
}

// ServeFirst adds a first step to a draft, which serves the groups. Its machines may need their
// volumes.
func ServeFirst(p *api.RecoveryPlan, groups []string) {
	if len(groups) == 0 {
		return
	}

	var entries []api.PlanMachine
	for _, group := range groups {
		entries = append(entries, api.PlanMachine{
			Group:         group,
			Step:          1,
			Serve:         true,
			WithinSeconds: defaultWithin.Seconds(),
		})
	}

	for _, m := range p.Machines {
		m.Step++
		entries = append(entries, m)
	}

	p.Machines = entries
	if p.Others != nil {
		p.Others.Step++
	}
}

var networkLine = regexp.MustCompile(`(?m)^  (?:# )?(".*"): \S+$`)

// Complete gives every machine in the file of a draft the same checks and, unless bridge is empty,
// maps every network to that bridge. It works on the text, so that the comments of the draft stay.
func Complete(draft, bridge string, checks []string) string {
	if bridge != "" {
		draft = networkLine.ReplaceAllString(draft, "  $1: "+strings.ReplaceAll(strconv.Quote(bridge), "$", "$$"))
	}
	return strings.ReplaceAll(draft, "check: []}\n", "check: "+quotedList(checks)+"}\n")
}
