package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// selection is the list in which the machines of an operation are ticked, by their home hosts.
type selection []hostChoices

type hostChoices struct {
	Host     string
	Machines []machineChoice
}

type machineChoice struct {
	api.MachineStatus
	Ticked bool
}

// queryList returns the values of query parameters, which may be repeated or separated by commas.
func (v *visit) queryList(names ...string) (values []string) {
	for _, name := range names {
		for _, list := range v.http.URL.Query()[name] {
			values = append(values, strings.FieldsFunc(list, func(r rune) bool { return r == ',' })...)
		}
	}
	return values
}

// requested returns the machines and hosts that the page's address names.
func (v *visit) requested() api.Selection {
	return api.Selection{Machines: strings.Join(v.queryList("machine", "machines"), ","), Hosts: strings.Join(v.queryList("host", "hosts"), ",")}
}

func selects(s api.Selection, m api.MachineStatus) bool {
	return s.All() || slices.Contains(s.HostNames(), m.Home.Gateway) ||
		slices.ContainsFunc(s.MachineNames(), func(name string) bool { return name == m.Name || name == m.Group || name == m.GroupID })
}

func selectionOf(machines []api.MachineStatus, ticked api.Selection) (out selection) {
	byHost := func(a, b api.MachineStatus) int { return strings.Compare(a.Home.Gateway, b.Home.Gateway) }
	for _, m := range slices.SortedStableFunc(slices.Values(machines), byHost) {
		if len(out) == 0 || out[len(out)-1].Host != m.Home.Gateway {
			out = append(out, hostChoices{Host: m.Home.Gateway})
		}
		host := &out[len(out)-1]
		host.Machines = append(host.Machines, machineChoice{m, selects(ticked, m)})
	}
	return out
}

// membersOf returns the machines of a plan that are not retired. A group of attached volumes gets
// an entry with only its names.
func membersOf(p api.PlanSummary, list api.MachineList) (out []api.MachineStatus) {
	for _, g := range p.Groups {
		m := api.MachineStatus{Name: g.Name, Group: g.Name, GroupID: g.ID}
		if i := slices.IndexFunc(list.Items, func(m api.MachineStatus) bool { return m.GroupID == g.ID }); i >= 0 {
			m = list.Items[i]
		}
		if m.Home.Gateway = cmp.Or(g.Host, m.Home.Gateway); m.State != api.MachineRetired {
			out = append(out, m)
		}
	}
	return out
}

// planChoice is the plan on which the page of a drill, failover or move acts.
type planChoice struct {
	Plan    *api.PlanStatus // nil unless exactly one plan has the requested machines
	Links   []planLink      // if several have
	members []api.MachineStatus
}

type planLink struct{ Name, Address string }

// choosePlan finds the plan that the address names, or else the plans of the wanted machines.
func (v *visit) choosePlan(ctx context.Context, wanted api.Selection) (out planChoice, _ error) {
	plans, err := v.plans(ctx)
	if err != nil {
		return out, err
	}

	list, err := v.site.opt.Source.MachineList()
	if err != nil {
		return out, err
	}

	name, query := v.query("plan"), v.http.URL.Query()
	for _, p := range plans.Items {
		members := membersOf(p.PlanSummary, list)
		if p.Name == name || name == "" && slices.ContainsFunc(members, func(m api.MachineStatus) bool { return selects(wanted, m) }) {
			query.Set("plan", p.Name)
			out = planChoice{&p, append(out.Links, planLink{p.Name, v.http.URL.Path + "?" + query.Encode()}), members}
		}
	}

	switch {
	case len(out.Links) > 1:
		return planChoice{Links: out.Links}, nil
	case out.Plan == nil && name != "":
		return out, fmt.Errorf("%w: plan %q", api.ErrNotFound, name)
	}

	return out, nil
}
