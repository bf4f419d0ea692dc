package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// stepsFlags holds the flags of weir volume attach that choose the printed steps.
type stepsFlags struct {
	kind            string // empty: Linux over the protocol in use
	replace, detach bool
}

// stepsFlagNames are those flags.
var stepsFlagNames = []string{"for", "replace", "detach", "group"}

func (f *stepsFlags) flags(c *cobra.Command) {
	p := c.Flags()
	p.StringVar(&f.kind, "for", "", "print the steps for this `KIND` of host: "+kindList(recipe.Kinds))
	p.BoolVar(&f.replace, "replace", false, "first remove the earlier attachment, as after a failover, a cutover or a restore")
	p.BoolVar(&f.detach, "detach", false, "print the steps that detach the volumes")
	p.String("group", "", "print the steps for all volumes of this `GROUP`")

	kinds := cobra.FixedCompletions(kindNames(recipe.Kinds), cobra.ShellCompDirectiveNoFileComp)
	_ = c.RegisterFlagCompletionFunc("for", kinds) // fails only for an unknown flag
}

func kindNames(kinds []recipe.Kind) (names []string) {
	for _, kind := range kinds {
		names = append(names, string(kind))
	}
	return names
}

func kindList(kinds []recipe.Kind) string { return strings.Join(kindNames(kinds), ", ") }

func (f *stepsFlags) check(c *cobra.Command, args []string) error {
	hasGroup := c.Flags().Changed("group")
	switch {
	case c.Flags().Changed("for") && !slices.Contains(recipe.Kinds, recipe.Kind(f.kind)):
		return fmt.Errorf("%w: --for takes one of %s", exit.ErrUsage, kindList(recipe.Kinds))
	case f.replace && f.detach:
		return fmt.Errorf("%w: --replace and --detach exclude each other", exit.ErrUsage)
	case hasGroup && len(args) > 0:
		return lookup.ErrVolumeOrGroup
	case !hasGroup && len(args) == 0:
		return fmt.Errorf("%w: name a volume, or give --group", exit.ErrUsage)
	}
	return nil
}

func (f *stepsFlags) task() recipe.Task {
	switch {
	case f.replace:
		return recipe.Replace
	case f.detach:
		return recipe.Detach
	}
	return recipe.Attach
}

// run prints the steps for the volumes, points and groups that the command line names.
func (f *stepsFlags) run(c *cobra.Command, r *cli.Remote, args []string) error {
	if err := f.check(c, args); err != nil {
		return err
	}

	return r.Do(func(d *client.Client) error {
		all, err := f.collect(c, d, args)
		if err != nil {
			return err
		}

		// The JSON has every kind of host. It is a list unless the command line names one volume.
		if r.JSON {
			isOneVolume := len(args) == 1 && len(all) == 1 && !all[0].ofGroup
			if isOneVolume {
				return r.Print(c, all[0].AttachSteps, nil)
			}
			return r.Print(c, stepsOf(all), nil)
		}

		volumes := withProtocols(c.Context(), d, stepsOf(all))
		recipes, err := f.choose(volumes)
		if err != nil {
			return err
		}

		return r.Print(c, nil, func(p *output.Printer) {
			render.Recipes(p, recipes)
			showOtherKinds(p, volumes, recipes)
		})
	})
}

// namedSteps are the steps for a volume that the command line names.
type namedSteps struct {
	api.AttachSteps
	ofGroup bool // the command line names only its group
}

func stepsOf(named []namedSteps) (steps []api.AttachSteps) {
	for _, n := range named {
		steps = append(steps, n.AttachSteps)
	}
	return steps
}

// collect returns the steps for each volume once. A name stands for a group only if no volume has
// it.
func (f *stepsFlags) collect(c *cobra.Command, d *client.Client, names []string) (all []namedSteps, err error) {
	if len(names) == 0 {
		return f.ofGroup(c, d, nil)
	}

	for _, name := range names {
		steps, err := f.ofExport(c, d, name)
		found := []namedSteps{{AttachSteps: steps}}
		if errors.Is(err, api.ErrNotFound) && isGroup(c.Context(), d, name) {
			found, err = f.ofGroup(c, d, []string{name})
		}
		if err != nil {
			return nil, err
		}

		for _, n := range found {
			if !slices.ContainsFunc(all, func(earlier namedSteps) bool { return earlier.Volume == n.Volume }) {
				all = append(all, n)
			}
		}
	}

	return all, nil
}

func isGroup(ctx context.Context, d *client.Client, name string) bool {
	st, err := d.Status(ctx)
	return err == nil && len(st.Matching(name)) > 0
}

// ofGroup returns the steps for the volumes of the group in args or --group.
func (f *stepsFlags) ofGroup(c *cobra.Command, d *client.Client, args []string) (all []namedSteps, err error) {
	volumes, err := lookup.Volumes(c, d, args)
	if err != nil {
		return nil, err
	}
	if len(volumes) == 0 {
		return nil, fmt.Errorf("%w: the group has no volume", api.ErrNotFound)
	}

	for _, v := range volumes {
		steps, err := f.ofExport(c, d, v.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, namedSteps{AttachSteps: steps, ofGroup: true})
	}

	return all, nil
}

// ofExport returns the steps for VOLUME or VOLUME@POINT.
func (f *stepsFlags) ofExport(c *cobra.Command, d *client.Client, name string) (api.AttachSteps, error) {
	if f.replace && strings.Contains(name, "@") {
		return api.AttachSteps{}, fmt.Errorf("%w: --replace is for volumes, not for points or clones", exit.ErrUsage)
	}

	export, err := lookup.Export(c, d, name)
	if err != nil {
		return api.AttachSteps{}, err
	}

	// The daemon has the steps for a volume or a clone, which its pages show too.
	ctx := c.Context()
	if !f.replace {
		if steps, err := client.Do(ctx, d, calls.GetAttachSteps, api.AttachRequest{Volume: export}); err == nil {
			return steps, nil
		}
	}

	// All other steps follow from the volume.
	volume, point, isPoint := strings.Cut(export, "@")
	v, err := d.Volume(ctx, volume)
	if err != nil {
		return api.AttachSteps{}, err
	}

	access, err := d.Access(ctx, volume)
	if err != nil {
		return api.AttachSteps{}, err
	}

	if steps, err := client.Do(ctx, d, calls.GetAttachSteps, api.AttachRequest{Volume: volume}); err == nil {
		v.Attach = api.Attach{NBD: steps.NBD, ISCSI: steps.ISCSI}
	}

	switch {
	case f.replace:
		served := api.ServedVolume{Name: v.Name, BlockSize: v.BlockSize, Attach: v.Attach, Access: access}
		return hostconfig.AttachServedVolume(served), nil
	case !isPoint:
		return hostconfig.AttachVolume(export, v, access), nil
	}

	if !f.detach { // a host must also be able to detach a point that was deleted
		if err := checkPoint(c, d, volume, point); err != nil {
			return api.AttachSteps{}, err
		}
	}
	return hostconfig.AttachPoint(export, appliance.PointInTarget(point), v, access), nil
}

// checkPoint refuses a point that is known not to exist. Other failures of the search, such as an
// unreachable provider, do not make the steps wrong.
func checkPoint(c *cobra.Command, d *client.Client, volume, point string) error {
	if point == api.UnsentPoint {
		return nil
	}

	_, err := lookup.Read(c, d, volume+"@"+point)
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, exit.ErrUsage) {
		return err
	}
	return nil
}

// withProtocols finds the protocol that each volume's host uses. Sessions and rules that cannot be
// read only make that choice worse.
func withProtocols(ctx context.Context, d *client.Client, all []api.AttachSteps) (volumes []recipe.Volume) {
	sessions, _ := d.Sessions(ctx)
	for _, steps := range all {
		name, _, _ := strings.Cut(steps.Volume, "@")
		rules, _ := d.Access(ctx, name)
		volumes = append(volumes, recipe.Volume{
			Name:     steps.Volume,
			Protocol: recipe.Protocol(name, rules, sessions),
			Steps:    steps.Steps,
		})
	}
	return volumes
}

// choose returns the recipes to print. It refuses a kind of host that cannot attach all volumes.
func (f *stepsFlags) choose(volumes []recipe.Volume) ([]recipe.Recipe, error) {
	if f.kind == "" {
		return recipe.Usual(f.task(), volumes), nil
	}

	// On a host that uses both protocols, dm-multipath concerns only the volumes over iSCSI.
	kind := recipe.Kind(f.kind)
	var overNBD []recipe.Volume
	usesISCSI := func(v recipe.Volume) bool { return v.Protocol == api.ProtocolISCSI }
	if kind == recipe.Multipath && slices.ContainsFunc(volumes, usesISCSI) {
		overNBD = slices.DeleteFunc(slices.Clone(volumes), usesISCSI)
		volumes = slices.DeleteFunc(slices.Clone(volumes), func(v recipe.Volume) bool { return !usesISCSI(v) })
	}

	for _, v := range volumes {
		kinds := v.Kinds()
		if len(kinds) == 0 { // the recipe says why
			return recipe.Usual(f.task(), []recipe.Volume{v}), nil
		}
		if !slices.Contains(kinds, kind) {
			err := fmt.Errorf("%w: the access rules of volume %s or the gateway's protocols exclude %s",
				api.ErrConflict, v.Name, kind)
			return nil, api.Advise(err, "give --for one of %s", kindList(kinds))
		}
	}

	chosen, _ := recipe.For(f.task(), kind, volumes)
	return append([]recipe.Recipe{chosen}, recipe.Usual(f.task(), overNBD)...), nil
}

// showOtherKinds names the kinds of host that have steps besides those shown.
func showOtherKinds(p *output.Printer, volumes []recipe.Volume, shown []recipe.Recipe) {
	others := slices.DeleteFunc(slices.Clone(recipe.Kinds), func(kind recipe.Kind) bool {
		isShown := len(shown) == 1 && shown[0].Kind == kind
		isOffered := slices.ContainsFunc(volumes, func(v recipe.Volume) bool { return slices.Contains(v.Kinds(), kind) })
		return isShown || !isOffered
	})

	if len(others) > 0 {
		p.Line("")
		p.Line("For another kind of host, add --for and one of: %s", kindList(others))
	}
}
