package metrics

import "github.com/weirstor/weir/admin/api"

// provider adds what a provider knows of groups and volumes. Those of several gateways meet there, and Prometheus takes only one
// sample for a set of labels: a name that is shared gives way to a longer one.
func (s samples) provider(groups []api.Glance, volumes []api.Volume) {
	names, fullNames := make(map[string]int), make(map[string]int)
	for _, g := range groups {
		names[g.Name]++
		fullNames[g.FullName()]++
	}
	labels := make(map[string]string, len(groups)) // by ID
	for _, g := range groups {
		switch {
		case names[g.Name] == 1:
		case fullNames[g.FullName()] == 1:
			g.Name = g.FullName()
		default:
			g.Name = g.ID
		}
		labels[g.ID] = g.Name
		s.group(g)
	}
	clear(names)
	for _, v := range volumes {
		names[v.Name]++
	}
	for _, v := range volumes {
		if v.Group = labels[v.GroupID]; names[v.Name] > 1 {
			v.Name = v.Group + "/" + v.Name
		}
		s.volume(v)
	}
}
