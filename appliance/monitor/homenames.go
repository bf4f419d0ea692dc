package monitor

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// useHomeNames makes messages call the groups by the names that users know.
func useHomeNames(names api.HomeNames, messages ...*string) {
	for _, message := range messages {
		*message = names.Replace(*message)
	}
}

// useHomeNamesInGroups applies useHomeNames to the messages about each group.
func useHomeNamesInGroups(names api.HomeNames, groups []api.Group) {
	for i := range groups {
		g := &groups[i]
		useHomeNames(names, &g.Error, &g.Health.Reason, &g.Health.Action, &g.BottleneckAction)
		useHomeNames(names, &g.Recovery.Reason, &g.Recovery.Action)

		problems := slices.Clone(g.Recovery.Problems) // the group may have cached them
		for j := range problems {
			useHomeNames(names, &problems[j].Text, &problems[j].Action)
		}
		g.Recovery.Problems = problems
	}
}
