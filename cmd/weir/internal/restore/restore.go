package restore

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// command holds the flags of weir restore.
type command struct {
	remote  cli.Remote
	request api.MachineRestore
	at      string
	disks   []string // NAME=DEVICE
	only    []string
	yes     bool

	asked    time.Time         // the time by which findPoint has chosen the point, or zero
	coverage *api.Coverage     // of the point that asked selects
	journal  *api.JournalPoint // that point, if a dry run has not assembled it
}

// Command returns weir restore.
func Command() *cobra.Command {
	r := &command{}

	c := &cobra.Command{
		Use:   "restore VOLUME|MACHINE --at POINT",
		Short: "Put a protected machine or an attached volume back to a recovery point or a time",
		Args:  cobra.ExactArgs(1),
		Long: "Run it at the gateway. It shows what it will do, and asks first. It saves the present state as a snapshot for 30 days.\n\n" +
			"Give the name of an attached volume, or of its group for all volumes, to revert them. Hosts must detach them first.\n" +
			"If a group and a volume have the same name, write GROUP/VOLUME for the volume, or GATEWAY/GROUP for the group.\n" +
			"To bring back a deleted volume, write GROUP/VOLUME.\n" +
			"At a node, the name of a recovery plan prints the command for each of its members.\n\n" +
			"For a protected VM, it writes the differences into the VM's own images. A deleted VM is created again. The VM cannot start\n" +
			"until the restore is complete, and stays shut off afterwards unless --start is given. Its protection continues.\n" +
			"If the VM's host is lost, run it at another gateway of the same site, or at the reinstalled one, which takes the machine over.\n\n" +
			"For a physical server, boot a rescue system, and run the command there with --disk for each disk to overwrite.\n\n" +
			"POINT is a snapshot's name, a point's END, latest, or a time, which selects the newest point that is not after it:\n" + pointtime.Forms + ".",
		Example: "  weir restore web --at \"yesterday 18:00\" --stop\n  weir restore web --at before-upgrade --as web-old\n" +
			"  weir restore db --at latest --disk sda=/dev/sda\n  weir restore datastore --at 14:00",
		ValidArgsFunction: cli.Complete(cli.ProtectedNames),
		Annotations: cli.Properties{
			Target: cli.SourceFirst,
			AfterInterrupt: api.Step("A restore that had started to write finishes in the background. Otherwise nothing was restored. To see which, run",
				"weir events"),
		}.Annotations(),
	}

	c.RunE = r.orVolumes(cli.Call(&r.remote, r.run, r.show))
	f, in := c.Flags(), &r.request
	f.StringVar(&r.at, "at", "", "the recovery `POINT`")
	f.BoolVar(&in.Stop, "stop", false, "shut the VM down if it runs, and power it off if that takes more than a minute")
	f.BoolVar(&in.Start, "start", false, "start the VM afterwards")
	f.StringSliceVar(&r.only, "only", nil, "restore only this `DISK` of the VM, such as vdb; repeatable")
	f.StringVar(&in.Libvirt, "libvirt", "", "`URI` of libvirt, if this gateway does not protect the VM yet (default: the one that it uses, or qemu:///system)")
	f.StringVar(&in.As, "as", "", "leave the VM as it is, and create a VM with this `NAME` and its network unplugged")
	f.StringVar(&in.Directory, "dir", "", "`DIR` for new images (default: that of the VM's first disk, or else libvirt's pool default)")
	f.StringArrayVar(&r.disks, "disk", nil, "in a rescue system: write a disk of the server to a device of this computer, as `NAME=DEVICE`; repeatable")
	f.BoolVar(&in.NoUndo, "no-undo", false, "do not save the present state; whatever is in no recovery point yet is lost")
	f.BoolVar(&in.NoUndo, "discard-unsent", false, "the same as --no-undo; after a ransomware attack, it skips sending the unsent writes")
	f.BoolVar(&in.CompareFirst, "compare-first", false, "compare the whole disks before the VM may start; that is the default")
	f.BoolVar(&in.Quick, "quick", false, "rely on change tracking, and compare the whole disks afterwards; the VM may start with damage")
	f.BoolVar(&in.Salvage, "salvage", false, "write zeroes in place of the blocks that the point has lost, and list them")
	f.BoolVar(&in.DryRun, "dry-run", false, "only show what would be done")
	f.BoolVar(&r.yes, "yes", false, "do not ask")
	return cli.WithRemoteFlags(&r.remote, c)
}

func (r *command) run(c *cobra.Command, d *client.Client, args []string) (out api.MachineRestored, err error) {
	if r.request.Only = strings.Join(r.only, ","); c.Flags().Changed("only") && len(r.request.OnlyDisks()) == 0 {
		return out, fmt.Errorf("%w: --only needs the name of a disk", exit.ErrUsage)
	}
	if in := r.request; len(r.disks) > 0 && (in.Start || in.Only != "" || in.Libvirt != "") {
		return out, fmt.Errorf("%w: --start, --only and --libvirt apply only to VMs, and cannot be combined with --disk", exit.ErrUsage)
	}
	if _, err := lookup.MachineToChange(c.Context(), d, args[0]); err != nil {
		return out, err
	}

	point, err := r.findPoint(c, d, args[0])
	if err != nil {
		return out, err
	}

	r.coverage = point.Coverage
	r.journal = point.Journal
	in := calls.RestoreMachineIn{
		OfMachine: calls.OfMachine{Machine: args[0]},
		Rescue:    len(r.disks) > 0,
		Body:      r.request,
	}

	in.Body.Point, in.Body.Digest = strconv.FormatUint(point.Point.End, 10), point.Point.Digest
	preview := in
	preview.Body.DryRun = true

	plan, err := client.Follow(c.Context(), d, calls.RestoreMachine, preview, nil)
	if err != nil {
		return out, err
	}
	if point.Journal != nil {
		plan.Notes = append(plan.Notes, render.JournalNote(*point.Journal, point.Coverage))
	}
	if in.Rescue {
		return r.rescue(c, d, in, point, plan)
	}
	if err := r.confirm(c, plan); err != nil || r.request.DryRun {
		return plan, err
	}

	in.Body.Confirm = plan.Confirmation
	bar := output.NewBar(c.ErrOrStderr(), r.remote.JSON)
	defer bar.Close()

	out, err = client.Follow(c.Context(), d, calls.RestoreMachine, in, bar.Report)
	if err != nil && !errors.As(err, new(*api.Problem)) { // the gateway has not answered
		err = api.WithAdvice(err,
			api.Step(fmt.Sprintf("the gateway finishes a restore that has begun to write, and the VM cannot start until then. To follow it, repeat the "+
				"command with --at %s; to see the outcome, run", point.Point.ExactLabel()), "weir events"))
	}

	return out, err
}

// findPoint tries --at as a name or an end, and then as a time. A dry run assembles nothing, as in
// lookup.PreviewAt.
func (r *command) findPoint(c *cobra.Command, d *client.Client, machine string) (api.Snapshot, error) {
	ctx := c.Context()
	point, notFound := lookup.SnapshotOrLatest(ctx, d, machine, r.at)
	if !errors.Is(notFound, api.ErrNotFound) {
		return point, notFound
	}

	st, err := d.Status(ctx)
	if err != nil {
		return point, err
	}

	r.asked, err = lookup.Time(st, r.at)
	if errors.Is(err, pointtime.ErrNoTime) {
		if api.ProblemOf(notFound).Action != "" { // the machine was not found
			return point, notFound
		}
		return point, api.WithAdvice(notFound, "give a name, a number or a time: "+pointtime.Forms,
			api.Step("to see the recovery points, run", "weir snapshot list"))
	} else if err != nil {
		return point, err
	}

	if r.request.DryRun {
		return lookup.PreviewAt(ctx, d, machine, r.asked)
	}
	return lookup.PointAt(c, d, machine, r.asked)
}

// confirm shows the plan, and returns nil if the user agrees. A dry run shows it as its result
// instead.
func (r *command) confirm(c *cobra.Command, plan api.MachineRestored) error {
	if r.request.DryRun {
		return nil
	}

	if !r.remote.JSON {
		if err := output.Text(c.OutOrStdout(), func(p *output.Printer) { r.show(p, plan) }); err != nil {
			return err
		}
	}

	if plan.Running && !r.request.Stop {
		return api.Advise(fmt.Errorf("%w: VM %s is running, and was not changed", api.ErrConflict, plan.Domain), "shut it down, or add --stop")
	}
	return r.ask(c)
}

// ask returns nil if the user agrees to the restore.
func (r *command) ask(c *cobra.Command) error {
	switch {
	case r.yes:
	case r.remote.JSON || !cli.AtTerminal(c):
		return api.Advise(fmt.Errorf("%w: nothing was changed, because there is no terminal at which to ask", exit.ErrUsage), "to restore without the question, add --yes")
	case !cli.Confirmed(c, "Restore it?"):
		return errors.New("the restore was not confirmed, and nothing was changed")
	}
	return nil
}
