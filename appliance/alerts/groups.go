package alerts

import "github.com/weirstor/weir/admin/api"

// GroupsOf returns a function that names the group which an alert concerns; "" for none.
func GroupsOf(st *api.Status) func(*Alert) string {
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
	return func(a *Alert) string {
		switch a.Rule.Name {
		case RuleLag, RuleLogBudget, RuleReadOnly, RuleQuota, RuleLockRoom, RuleProviders, RuleGatewaySilent:
			return groups[a.Subject]
		case RuleScrambled, RuleMismatch:
			return volumes[a.Subject]
		case RuleConflict, RuleDiskFailed:
			return disks[a.Subject]
		}
		return ""
	}
}
