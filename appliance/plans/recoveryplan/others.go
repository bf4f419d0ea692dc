package recoveryplan

import (
	"cmp"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
)

// allHosts is the value of the key others that names no gateway.
const allHosts = "all"

// addOthers adds the entry "all other machines" to p. No machine may fall under the entries of two
// plans.
func (v *validator) addOthers(p *api.RecoveryPlan, n *yaml.Node, m api.PlanMachine, hosts []string) {
	switch {
	case p.Others != nil:
		v.fail(n, "others", "the plan already has an entry others")
	case m.Group != "":
		v.fail(n, "others", "give either others or one machine, not both")
	case len(hosts) == 0:
		v.fail(n, "others", "others is empty: want all, or a list of gateways")
	}

	if p.Others = (&api.PlanOthers{PlanMachine: m}); slices.Equal(hosts, []string{allHosts}) {
		if other := v.site.Others[""]; other != "" && other != v.name {
			v.fail(n, "others", "plan %s already has all other machines; name the gateways of this plan, as in others: [kvm2]", other)
		}
		return
	}

	p.Others.Hosts = hosts
	for _, host := range hosts {
		if other := v.site.Others[host]; host == "" || other == "" && !slices.Contains(v.site.Hosts, host) {
			v.fail(n, "others", "gateway %.80q is not known; want all, or some of: %s", host, choice(v.site.Hosts))
		} else if other != "" && other != v.name {
			v.fail(n, "others", "plan %s already has the other machines of gateway %s", other, host)
		}
	}
}

// checkExcluded checks the machines that need no plan, after those of the steps.
func (v *validator) checkExcluded(names []string) {
	for _, name := range names {
		if !slices.Contains(v.site.Groups, name) {
			v.fail(v.root, "exclude", "the cluster has no machine %.140q; weir machine list shows the machines", name)
		} else if line := v.lines[cmp.Or(v.site.IDs[name], name)]; line != 0 {
			v.fail(v.root, "exclude", "machine %s is excluded, but is also in line %d", name, line)
		}
	}
}
