package lookup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// Group returns the group that a command applies to: the one in args (at most one) or --group, or
// else the only group that the daemon's lists show. With several groups it never guesses, not even
// main, because a script written for a single group could stop or overwrite the wrong machines.
func Group(c *cobra.Command, d *client.Client, args []string) (string, error) {
	return namedOrOnlyGroup(c, d, args, false)
}

// GroupToRestore is like Group, but counts an unused default group too, because a restore may be
// meant to fill it.
func GroupToRestore(c *cobra.Command, d *client.Client, args []string) (string, error) {
	return namedOrOnlyGroup(c, d, args, true)
}

func namedOrOnlyGroup(c *cobra.Command, d *client.Client, args []string, withUnused bool) (string, error) {
	if name, err := NamedGroup(c, args); err != nil || name != "" {
		return name, err
	}

	st, err := d.Status(c.Context())
	if err != nil {
		return "", err
	}
	if !withUnused && st.Health.State != api.HealthStarting { // a group that is not open yet may look unused
		st = render.WithoutUnusedGroups(st)
	}

	switch {
	case len(st.Groups) == 1:
		return cmp.Or(st.Groups[0].Name, st.Groups[0].ID), nil
	case len(st.Groups) == 0 && st.Health.State == api.HealthStarting:
		return "", fmt.Errorf("%w: the daemon is starting", api.ErrUnavailable)
	case len(st.Groups) == 0:
		return "", fmt.Errorf("%w: there is no group", api.ErrNotFound)
	}

	var names []string
	for _, g := range st.Groups {
		names = append(names, g.FullName())
	}

	return "", api.Advise(fmt.Errorf("%w: there are %d groups: %s", exit.ErrUsage, len(names), api.ShortList(names, 8)), "choose one with --group GROUP")
}

// NamedGroup returns the group in args or --group, or "" if the command line names none.
func NamedGroup(c *cobra.Command, args []string) (string, error) {
	if f := c.Flag("group"); f != nil && f.Changed {
		args = append(slices.Clip(args), f.Value.String())
	}

	switch {
	case len(args) == 0:
		return "", nil
	case slices.Contains(args, ""): // probably an unset variable in a script
		return "", fmt.Errorf("%w: the name of the group is empty", exit.ErrUsage)
	case args[0] != args[len(args)-1]:
		return "", fmt.Errorf("%w: two groups are named, %q and %q", exit.ErrUsage, args[0], args[1])
	}

	return args[0], nil
}

// ErrVolumeOrGroup is the usage error for giving both a volume and --group.
var ErrVolumeOrGroup = fmt.Errorf("%w: give a volume or --group, not both", exit.ErrUsage)

// GroupByVolume is like Group, for a command whose optional argument is a volume.
func GroupByVolume(c *cobra.Command, d *client.Client, args []string) (string, error) {
	switch {
	case len(args) == 0:
		return Group(c, d, nil)
	case c.Flags().Changed("group"):
		return "", ErrVolumeOrGroup
	}
	group, err := GroupOfVolume(c.Context(), d, args[0], "")
	if errors.Is(err, api.ErrNotFound) {
		err = api.Advise(err, "if that is a group, write --group %s", shell.Word(args[0]))
	}
	return group, err
}

// Volumes returns the volumes of the group that the command line names, or all volumes if it names
// none.
func Volumes(c *cobra.Command, d *client.Client, args []string) ([]api.Volume, error) {
	name, err := NamedGroup(c, args)
	if err != nil {
		return nil, err
	}
	if name == "" {
		return d.Volumes(c.Context())
	}

	st, err := d.Status(c.Context())
	if err != nil {
		return nil, err
	}

	g, err := st.Group(name)
	list := slices.DeleteFunc(st.Volumes, func(v api.Volume) bool { return !g.Has(v) })
	if err == nil && len(list) == 0 && g.Health.Reason != "" && (len(g.Volumes) > 0 || g.Health.State != api.HealthDegraded) {
		err = fmt.Errorf("%w: group %s: %s", api.ErrUnavailable, g.Name, g.Health.Reason)
	}
	return list, err
}
