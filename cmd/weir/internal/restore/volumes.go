package restore

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// machineFlags do not apply to attached volumes.
var machineFlags = []string{"stop", "start", "only", "libvirt", "as", "dir", "disk", "compare-first", "quick", "salvage"}

// orVolumes returns the body of the command, which leaves every name to restoreMachine that is not
// one of attached volumes or of a plan.
func (r *command) orVolumes(restoreMachine func(*cobra.Command, []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		if r.at == "" {
			return api.WithAdvice(fmt.Errorf("%w: give a time, a point or a snapshot with --at", exit.ErrUsage),
				api.Step("to see the points, run", "weir snapshot list"))
		}

		var forMachine, unknown bool
		err := r.remote.Do(func(d *client.Client) error {
			st, _ := d.Status(c.Context()) // restoreMachine reports a failure
			target, err := resolve(st, args[0])
			knownMachine := isMachine(c, d, args[0])
			unknown = errors.Is(err, api.ErrNotFound) && !knownMachine
			forMachine = unknown || knownMachine || !target.Group.Attached()
			switch {
			case forMachine:
				return nil
			case err != nil:
				return err
			case st.Role == api.RoleProvider:
				return r.referToGateways(st, target)
			}

			return r.revert(c, d, st, args[0], target)
		})

		if !forMachine {
			return err
		}

		err = restoreMachine(c, args)
		if unknown && errors.Is(err, api.ErrNotFound) {
			return api.WithAdvice(err, api.Step("to see the volumes and machines, run", "weir volume list", "weir machine list"))
		}
		return err
	}
}

// resolve is lookup.Resolve, but also accepts a deleted volume as GROUP/VOLUME. The gateway checks
// that the point contains it.
func resolve(st api.Status, name string) (lookup.Target, error) {
	target, err := lookup.Resolve(st, name)
	group, volume := lookup.SplitVolume(name)
	if errors.Is(err, api.ErrNotFound) && group != "" && volume != "" && st.Role != api.RoleProvider {
		if g, err := st.Group(group); err == nil {
			return lookup.Target{Group: g, Volume: volume}, nil
		}
	}
	return target, err
}

// isMachine also finds a machine whose group this gateway does not have, such as the VM of a lost
// host.
func isMachine(c *cobra.Command, d *client.Client, name string) bool {
	m, err := client.Do(c.Context(), d, calls.GetMachineStatus, calls.OfMachine{Machine: name})
	return err == nil && m.Kind != ""
}

// referToGateways returns the commands that restore a target. A node may not overwrite the data at
// a gateway.
func (r *command) referToGateways(st api.Status, target lookup.Target) error {
	var steps []string
	for _, g := range st.Groups {
		plan, _ := api.PlanOf(st.Plans, g.ID)
		if g.ID == target.Group.ID || (plan != "" && plan == target.Plan) {
			command := shell.Join("weir", "restore", cmp.Or(target.Volume, g.Name), "--at", r.at)
			steps = append(steps, api.Step("to restore it, run on "+g.Gateway.Name, command))
		}
	}

	if target.Plan != "" {
		steps = append(steps, api.Step("or, to start the plan from that point at the standby site",
			shell.Join("weir", "failover", "--plan", target.Plan, "--at", r.at)))
	}

	return api.WithAdvice(fmt.Errorf("%w: a restore runs at the gateway that has the data, so nothing was changed", api.ErrUnsupported), api.Steps(steps...))
}

// revert puts a volume, or all volumes of a group, back to the point.
func (r *command) revert(c *cobra.Command, d *client.Client, st api.Status, name string, target lookup.Target) error {
	g := target.Group
	if i := slices.IndexFunc(machineFlags, c.Flags().Changed); i >= 0 {
		return fmt.Errorf("%w: --%s applies only to protected machines, and hosts attach %s", exit.ErrUsage, machineFlags[i], name)
	}

	if target.Volume != "" && g.Called(name) && len(g.Volumes) > 1 {
		return api.Advise(fmt.Errorf("%w: %q is both a group and one of its volumes, so nothing was changed", api.ErrConflict, name),
			"write %s, or %s for all volumes of that group", target.Choice(st), shell.Word(lookup.WholeGroupName(st, g)))
	}

	point, findErr := r.findPoint(c, d, g.Name)
	if findErr != nil && !errors.Is(findErr, api.ErrNotFound) {
		return findErr
	}

	in := api.RevertRequest{
		Volume:        target.Volume,
		Point:         point.Point.ExactLabel(),
		DiscardUnsent: r.request.NoUndo,
		Yes:           r.yes,
	}

	// The point may be from before the volume joined its group. Given the name or the time, the
	// gateway searches the volume's former groups.
	missing := findErr != nil || lookup.VolumeIn(point, target.Volume) == nil
	searchFormer := missing && slices.Contains(g.Volumes, target.Volume) && r.at != api.LatestPoint
	if searchFormer {
		in.Point = r.at
		in.Time = r.asked
	} else if findErr != nil {
		return findErr
	}

	asked := in // the output says how much older the point is than a requested time
	asked.Point = r.at
	asked.Time = r.asked

	undo := func(volume, point string, all bool) string {
		if all {
			return shell.Join("weir", "restore", name, "--at", point)
		}

		present := g // the name may have a former group, but the revert's snapshot is in the present one
		if i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return slices.Contains(g.Volumes, volume) }); i >= 0 {
			present = st.Groups[i]
		}
		return shell.Join("weir", "restore", present.Title()+"/"+volume, "--at", point)
	}

	var shown api.Snapshot // the point of the preview
	run := func(dryRun bool) error {
		in.DryRun = dryRun
		bar := output.NewBar(c.ErrOrStderr(), r.remote.JSON)
		out, err := d.Revert(c.Context(), g.Name, in, bar.Report)
		bar.Close()
		if findErr != nil && errors.Is(err, api.ErrNotFound) {
			return findErr // it has the advice for the command line
		}
		if err != nil {
			return err
		}

		shown = out.To
		if !searchFormer {
			out.To.Journal = point.Journal
			out.To.Coverage = point.Coverage
		}
		return r.remote.Print(c, out, func(p *output.Printer) { render.Revert(p, asked, out, st.ClusterTime(), undo) })
	}

	if r.request.DryRun || r.yes {
		return run(r.request.DryRun)
	}

	if !r.remote.JSON {
		if err := run(true); err != nil {
			return err
		}
	}

	if err := r.ask(c); err != nil {
		return err
	}

	// The answer may have taken long, so the time could select another point by now.
	if searchFormer {
		confirmed, err := r.stored(c, d, shown)
		if err != nil {
			return err
		}
		in.Point = confirmed.Point.ExactLabel()
		in.Time = time.Time{}
	}
	return run(false)
}

// stored returns the point that a preview has shown, and has it assembled if necessary.
func (r *command) stored(c *cobra.Command, d *client.Client, shown api.Snapshot) (api.Snapshot, error) {
	if !shown.Journal.Usable() {
		return shown, nil
	}

	assembled, err := lookup.PointAt(c, d, shown.GroupID, r.asked)
	if err != nil {
		return api.Snapshot{}, err
	}
	return assembled, lookup.CheckAnnounced(assembled, shown.Journal.Time)
}
