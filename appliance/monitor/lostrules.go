package monitor

import (
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// closedShown bounds the volumes that one report names. The others follow when these have rules.
const closedShown = 5

// volumesWithoutRules returns the attached volumes that are closed because their access rules were
// lost. The copy of a machine is closed anyway.
func (s *Overview) volumesWithoutRules() (names []string) {
	for _, g := range s.groups.Serving() {
		if g.Diverged.Get() != nil || g.Protector() != nil {
			continue
		}
		if seen, _, _ := s.cluster.LatestOf(g.Path.ID()); seen.GetMachine().GetKind() != "" {
			continue
		}

		for _, v := range g.Path.Volumes() {
			if g.Shared.Access.RulesLost(v.ID().UUID) {
				names = append(names, v.Name())
			}
		}
	}

	slices.Sort(names)
	return names
}

// lostRulesHealth is degraded if there are volumes without rules.
func lostRulesHealth(volumes []string) api.Health {
	if len(volumes) == 0 {
		return api.Health{State: api.HealthOK}
	}

	var set, open []string
	for _, name := range volumes[:min(len(volumes), closedShown)] {
		set = append(set, "weir volume access set "+shell.Word(name)+" --host ADDRESS")
		open = append(open, "weir volume access set "+shell.Word(name)+" --host all")
	}

	return api.Health{
		State: api.HealthDegraded,
		Reason: "other computers cannot attach " + english.PluralWord(len(volumes), "volume", "") + " " +
			api.ShortList(volumes, closedShown) + ", because the access rules were lost",
		Action: api.Steps(api.Step("enter the rules again, with the address of each host", set...),
			api.Step("or open a volume to every host", open...)),
	}
}

// markLostRules reports the volumes without rules in the health of their groups, which raises an
// alert even if the gateway has a more urgent problem.
func markLostRules(groups []api.Group, volumes []string) {
	isClosed := func(name string) bool { return slices.Contains(volumes, name) }
	for i, g := range groups {
		if g.Health.State == api.HealthOK && slices.ContainsFunc(g.Volumes, isClosed) {
			groups[i].Health = lostRulesHealth(volumes)
		}
	}
}
