package alerts

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/rules"
)

// GroupsOf returns a function that maps an alert to the name of its group, or to "" if it concerns
// no group.
func GroupsOf(st *api.Status) func(rule, subject string) string {
	groups, volumes, disks := map[string]string{}, map[string]string{}, map[string]string{}
	for _, g := range st.Groups {
		groups[g.Name], groups[g.ID], groups[g.FullName()] = g.Name, g.Name, g.Name
	}

	for _, v := range st.Volumes {
		volumes[v.Name], volumes["volume "+v.Name] = v.Group, v.Group
	}

	for _, d := range st.Disks {
		disks[d.Place] = groups[d.GroupID]
	}

	bySubject := map[rules.Subject]map[string]string{rules.Group: groups, rules.Volume: volumes, rules.Disk: disks}
	return func(rule, subject string) string { return bySubject[rules.Named(rule).Subject][subject] }
}

// observeGroupHealth applies the check of observeHealth to each group if there are several, so that
// one group's problem does not hide another's. A reason that several groups share is reported once.
func observeGroupHealth(st *api.Status, others []Observation) (out []Observation) {
	if len(st.Groups) < 2 {
		return nil
	}

	groupOf, wrong, told := GroupsOf(st), map[string][]Observation{}, map[string]bool{}
	for _, o := range others {
		if o.Value >= 1 {
			group := groupOf(o.Rule, o.Subject)
			wrong[group] = append(wrong[group], o)
		}
	}

	for _, g := range st.Groups {
		switch h := g.Health; {
		case h.State == api.HealthOK || h.State == "":
		case h.State == api.HealthStarting, isExplained(h, wrong[g.Name]), isExplained(h, wrong[""]), told[h.Reason]:
			out = append(out, unknownValue(api.RuleHealth, g.Name))
		default:
			told[h.Reason] = true
			out = append(out, newObservation(api.RuleHealth, g.Name, 1, "group "+g.Name+" is "+h.State+": "+h.Reason, h.Action))
		}
	}

	return out
}
