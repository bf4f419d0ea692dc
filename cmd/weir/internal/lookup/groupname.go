package lookup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target/shell"
)

// GroupsNamed returns the groups that have a name, or else those with a volume of that name. The
// group of a retired machine counts only if no other one has the volume.
func GroupsNamed(st api.Status, name string) []api.Group {
	if found := st.Matching(name); len(found) > 0 {
		return found
	}

	scope, volume := SplitVolume(name)
	var current, retired []api.Group
	for _, g := range st.Groups {
		hasID := slices.ContainsFunc(st.Volumes, func(v api.Volume) bool { return v.ID == name && g.Has(v) })
		hasName := inScope(g, scope) && slices.Contains(g.Volumes, volume)
		switch {
		case !hasID && !hasName:
		case g.FreeAt.IsZero():
			current = append(current, g)
		default:
			retired = append(retired, g)
		}
	}

	if len(current) == 0 {
		return retired
	}
	return current
}

// FailingBack returns the groups that a gateway takes back by itself, or has failed to, among those
// that name selects. The gateway's own name selects all groups, unless a group or volume has it.
func FailingBack(st api.Status, name string) []api.Group {
	groups := GroupsNamed(st, name)
	if len(groups) == 0 && name == st.Node {
		groups = st.Groups
	}
	return slices.DeleteFunc(slices.Clone(groups), func(g api.Group) bool { return g.Failback == "" })
}

// VolumeGroup is a group that was named by one of its volumes.
type VolumeGroup struct {
	Name    string // unambiguous, for requests and commands
	Title   string // for messages
	Volumes []string
}

// GroupOfVolumeName returns the group for which the name of a volume stands. It returns the zero
// value if a group itself has the name, or if no volume has it. It returns api.ErrConflict if
// several groups have such a volume.
func GroupOfVolumeName(ctx context.Context, d *client.Client, name string) (VolumeGroup, error) {
	if name == "" {
		return VolumeGroup{}, nil
	}

	st, err := d.Status(ctx)
	if err == nil && st.Role == api.RoleProvider && len(st.Matching(name)) == 0 {
		_, volume := SplitVolume(name)
		_, _ = d.Volume(ctx, volume) // makes a node look for volumes that are newer than its status
		st, err = d.Status(ctx)
	}

	// A daemon that is starting may not list the group with that name yet.
	if err != nil || len(st.Matching(name)) > 0 || st.Health.State == api.HealthStarting {
		return VolumeGroup{}, err
	}

	found := GroupsNamed(st, name)
	switch len(found) {
	case 0:
		return VolumeGroup{}, nil
	case 1:
		return VolumeGroup{Name: st.NameOf(found[0]), Title: found[0].FullName(), Volumes: found[0].Volumes}, nil
	}

	var names []string
	for _, g := range found {
		names = append(names, st.NameOf(g))
	}
	return VolumeGroup{}, api.Advise(fmt.Errorf("%w: %d groups have a volume %q, so nothing was changed", api.ErrConflict, len(found), name),
		"name one of the groups: %s", api.ShortList(names, 8))
}

// CheckAlone refuses a command that destroys a whole group, if the group has other volumes than the
// one that the user has named.
func (g VolumeGroup) CheckAlone(c *cobra.Command) error {
	if len(g.Volumes) < 2 {
		return nil
	}
	return api.WithAdvice(
		fmt.Errorf("%w: the command applies to the whole group %s, with the volumes %s; nothing was changed",
			api.ErrConflict, g.Title, strings.Join(g.Volumes, ", ")),
		api.Step("if you mean all of them, run", c.CommandPath()+" "+shell.Word(g.Name)))
}

// GroupAndValue returns the arguments of a command with the usage [GROUP] [VALUE], with the group
// filled in. A single argument is the value only if isValue accepts it and no group has that name.
func GroupAndValue(c *cobra.Command, d *client.Client, args []string, isValue func(string) bool) ([]string, error) {
	named, values := args[:min(len(args), 1)], args[min(len(args), 1):]
	if len(args) == 1 && isValue(args[0]) {
		st, err := d.Status(c.Context())
		if err != nil {
			return nil, err
		}
		if c.Flags().Changed("group") || len(st.Matching(args[0])) == 0 {
			named, values = nil, args
		}
	}

	group, err := Group(c, d, named)
	return append([]string{group}, values...), err
}
