package lookup

import (
	"fmt"
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// Target is the object of a restore, a failover or a failback: either a plan or a group.
type Target struct {
	Plan   string
	Group  api.Group
	Volume string // set if the name is that of one of the group's attached volumes
}

// Resolve finds the machine, group, attached volume or plan with a name. A volume may be given as
// GROUP/VOLUME. The name of a protected machine takes precedence, as does a UUID. Any other name
// that has several meanings is api.ErrConflict, and one without any is api.ErrNotFound.
func Resolve(st api.Status, name string) (Target, error) {
	if g, err := st.Group(name); err == nil && (!g.Attached() || g.ID == name) {
		return Target{Group: g}, nil
	}

	found := Meanings(st, name)
	switch len(found) {
	case 0:
		return Target{}, api.Advise(fmt.Errorf("%w: no machine, volume, group or plan is called %q", api.ErrNotFound, name),
			"%s", api.Step("to list them", "weir status"))
	case 1:
		return found[0], nil
	}

	var choices []string
	for _, t := range found {
		choices = append(choices, t.Choice(st))
	}

	return Target{}, api.Advise(fmt.Errorf("%w: %q is ambiguous, so nothing was changed", api.ErrConflict, name),
		"write %s", english.OxfordWordSeries(choices, "or"))
}

// Meanings returns all that a name may stand for. A group and its volume of the same name count as
// one.
func Meanings(st api.Status, name string) (found []Target) {
	called := st.Matching(name)
	prefix, volume := SplitVolume(name)
	for _, g := range st.Groups {
		isCalled := slices.ContainsFunc(called, func(c api.Group) bool { return c.ID == g.ID })
		isOwnFullName := g.Gateway == nil && name == st.Node+"/"+g.Name
		switch {
		case g.Attached() && inScope(g, prefix) && slices.Contains(g.Volumes, volume):
			found = append(found, Target{Group: g, Volume: volume})
		case len(g.Volumes) > 0 && (isCalled || isOwnFullName):
			found = append(found, Target{Group: g})
		}
	}

	if slices.ContainsFunc(st.Plans, func(p api.PlanSummary) bool { return p.Name == name }) {
		found = append(found, Target{Plan: name})
	}
	return found
}

// Choice says how to name the target unambiguously, as in "--plan shop for the plan".
func (t Target) Choice(st api.Status) string {
	if t.Plan != "" {
		return "--plan " + shell.Word(t.Plan) + " for the plan"
	}
	group := st.NameOf(t.Group)
	if t.Volume != "" {
		return shell.Word(group+"/"+t.Volume) + " for the volume in group " + t.Group.FullName()
	}
	if len(Meanings(st, group)) > 1 {
		group = WholeGroupName(st, t.Group)
	}
	return shell.Word(group) + " for the group with " + api.ShortList(t.Group.Volumes, 4)
}

// WholeGroupName returns a name that Resolve takes for all volumes of a group, even if a volume has
// the group's own name.
func WholeGroupName(st api.Status, g api.Group) string {
	for _, name := range []string{st.NameOf(g), st.Node + "/" + g.Name} {
		found := Meanings(st, name)
		if len(found) == 1 && found[0].Volume == "" && found[0].Group.ID == g.ID {
			return name
		}
	}
	return g.ID
}
