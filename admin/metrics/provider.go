package metrics

import "github.com/weirstor/weir/admin/api"

// These metrics map the labels group and volume, which a provider qualifies if they are ambiguous,
// to the plain names.
var (
	groupNameMetric  = gauge("group_name_info", "Always 1; maps the label group to the group's plain name.", "group", "name")
	volumeNameMetric = gauge("volume_name_info", "Always 1; maps the label volume to the volume's plain name.", "volume", "name")
)

// provider adds a provider's metrics for groups and volumes. Several gateways can use the same
// name, and Prometheus accepts only one sample for a set of labels, so an ambiguous name is
// replaced by a longer one.
func (s samples) provider(groups []api.Glance, volumes []api.Volume) {
	names, fullNames := make(map[string]int), make(map[string]int)
	for _, g := range groups {
		names[g.Name]++
		fullNames[g.FullName()]++
	}

	labels := make(map[string]string, len(groups)) // by ID
	for _, g := range groups {
		name := g.Name
		switch {
		case names[g.Name] == 1:
		case fullNames[g.FullName()] == 1:
			g.Name = g.FullName()
		default:
			g.Name = g.ID
		}
		labels[g.ID] = g.Name
		s.gauge(groupNameMetric, 1, g.Name, name)
		s.group(g)
	}

	clear(names)
	for _, v := range volumes {
		names[v.Name]++
	}

	for _, v := range volumes {
		name := v.Name
		if v.Group = labels[v.GroupID]; names[v.Name] > 1 {
			v.Name = v.Group + "/" + v.Name
		}
		s.gauge(volumeNameMetric, 1, v.Name, name)
		s.volume(v)
	}
}
