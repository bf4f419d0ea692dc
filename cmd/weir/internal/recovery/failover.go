package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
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
	"github.com/weirstor/weir/target/shell"
)

// FailoverCommand returns weir failover.
func FailoverCommand() *cobra.Command {
	r := &cli.Remote{}
	var in api.FailoverGroupsRequest
	var disks []string

	list := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Failover, error) {
		return d.Failovers(c.Context())
	}, showFailovers)

	// One group has its own call and its own JSON.
	one := cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Failover, error) {
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()

		if in.At != "" || in.Instant || in.Dir != "" || in.Serve || in.Gateway != "" {
			done, err := failOver(c, d, in, b.Report)
			if err != nil {
				return api.Failover{}, err
			}
			return done[0], nil
		}

		return d.Failover(c.Context(), api.FailoverRequest{
			Group:       args[0],
			Disks:       in.Disks,
			Without:     in.Without,
			Force:       in.Force,
			SkipCompare: in.SkipCompare,
		}, b.Report)
	}, func(p *output.Printer, f api.Failover) { showFailedOver(p, []api.Failover{f}) })

	several := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Failover, error) {
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		return failOver(c, d, in, b.Report)
	}, func(p *output.Printer, l []api.Failover) {
		if in.DryRun {
			showDryRun(p, l)
		} else {
			showFailedOver(p, l)
		}
	})

	c := &cobra.Command{
		Use:   "failover [GATEWAY/GROUP...]",
		Short: "Fail over after the source site is lost: start a plan, serve volumes, or prepare standby disks",
		Args:  cobra.ArbitraryArgs,
		Long: "Run this on a provider node. Name a recovery plan to start its machines and serve its volumes.\n\n" +
			"Name a volume, a group or a gateway, and add --serve, to have a gateway of the standby site serve attached volumes.\n" +
			"That also serves the volumes of a group after its cutover. The command then prints what each host must do.\n\n" +
			"Without either, it only prepares the disks of the named machines, groups or gateways. All are checked first; if one is\n" +
			"refused, nothing changes. Then each group is fenced, and one standby disk of each volume is brought to the newest recovery\n" +
			"point and detached. Writes that the gateway had not sent are lost. Groups that you do not name are not affected.\n\n" +
			"With --at, the machine starts from an earlier point instead. It runs on a clone at once, and the clone fills new disks\n" +
			"in the background. The standby disks and the later points stay as they are.\n\n" +
			"If the command is interrupted, run it again. Without arguments, it lists the groups and what each would lose.",
		Example: "  weir failover --plan shop --host gw1 --dry-run\n  weir failover --plan shop\n  weir failover datastore --serve\n" +
			"  weir failover\n  weir failover gw1 --dry-run\n  weir failover gw1/mail gw1/shop\n  weir failover gw1/mail --at 14:00",
		Annotations: cli.Properties{
			Target: cli.TheNode,
			AfterInterrupt: api.Step("The node finishes a failover that had fenced a group, and that of a plan. Otherwise nothing was failed over. To check, run",
				"weir failover"),
		}.Annotations(),
		RunE: func(c *cobra.Command, args []string) (err error) {
			if in.Disks, err = cli.ParsePlaces(disks); err != nil {
				return err
			}

			if len(args) == 1 && strings.Contains(args[0], "@") {
				if args[0], in.At, _ = strings.Cut(args[0], "@"); in.At == "" || c.Flags().Changed("at") {
					return fmt.Errorf("%w: give one point, either as MACHINE@POINT or with --at", exit.ErrUsage)
				}
			}

			switch in.Groups = args; {
			case c.Flags().Changed("at") && in.At == "": // probably an unset variable in a script
				return fmt.Errorf("%w: --at is empty", exit.ErrUsage)
			case len(args) == 0 && (in.At != "" || in.Instant || in.Serve):
				return fmt.Errorf("%w: name the groups to fail over, or their gateway", exit.ErrUsage)
			case len(args) == 0:
				return list(c, args)
			case len(args) == 1 && !in.DryRun && (strings.Contains(args[0], "/") || uuid.MatchString(args[0])):
				return one(c, args)
			}

			return several(c, args)
		},
	}

	r.AddFlags(c)
	f := c.Flags()
	f.BoolVar(&in.Serve, "serve", false, "have a gateway of the standby site serve the attached volumes, protected again")
	f.StringVar(&in.Gateway, "gateway", "", "with --serve: the `GATEWAY` that serves them (default: one in this node's site)")
	f.StringArrayVar(&disks, "disk", nil, "`VOLUME=PATH` of the standby disk to use, or of a new one to write on this node")
	f.StringArrayVar(&in.Without, "without", nil, "continue without a disk for `VOLUME`")
	f.StringVar(&in.At, "at", "", "start from the recovery point with this name or number, or from the newest one up to this time (`TIME|POINT`)")
	f.BoolVar(&in.Instant, "instant", false, "start volumes that have no usable standby disk on a clone, without waiting for a new disk")
	f.StringVar(&in.Dir, "dir", "", "`DIR` on this node for the new disks of --at and --instant (default: beside the standby disks)")
	f.BoolVar(&in.Force, "force", false, "fail over although the gateway is not known to be gone, or the machine already has disks at another node")
	f.BoolVar(&in.SkipCompare, "skip-compare", false, "do not read block devices and NBD exports in full first")
	f.BoolVar(&in.DryRun, "dry-run", false, "only check the disks, and show what would be fenced and lost")
	return withNames(r, withPlanFailover(r, c, &in), &in)
}

// failOver makes the request for several groups. Its At may be a time, which is read in this
// machine's zone.
func failOver(c *cobra.Command, d *client.Client, in api.FailoverGroupsRequest, report func(api.Progress)) ([]api.Failover, error) {
	var badTime error // matters only if no point has this name
	if in.At != "" {
		st, err := d.Status(c.Context())
		if err != nil {
			return nil, err
		}
		in.Time, badTime = lookup.Time(st, in.At)
	}

	done, err := client.Follow(c.Context(), d, calls.FailoverGroups, in, report)
	if errors.Is(err, api.ErrNotFound) && badTime != nil && !errors.Is(badTime, pointtime.ErrNoTime) {
		err = badTime
	}

	for _, f := range done.Items {
		reportChoice(c, f.Name, f.Point, f.Journal, f.Coverage, in.Time)
	}

	return done.Items, err
}

// reportChoice says on the standard error how far a group's point is from the time that has
// selected it, if there is one.
func reportChoice(c *cobra.Command, group string, p api.Point, journal *api.JournalPoint, coverage *api.Coverage, asked time.Time) {
	if asked.IsZero() || p.Time.IsZero() {
		return
	}
	say := func(text string) { fmt.Fprintln(c.ErrOrStderr(), output.Escape(group+": "+text, "")) }
	if journal != nil {
		say(render.JournalNote(*journal, coverage))
	}
	if !journal.Usable() {
		say(fmt.Sprintf("using the point of %s, %s", pointtime.Zoned(p.Time), pointtime.Answer(p.Time, asked, coverage)))
	}
}

var uuid = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

func showFailovers(p *output.Printer, list []api.Failover) {
	if len(list) == 0 {
		p.Line("no group has a recovery point yet")
		return
	}

	list = slices.Clone(list)
	for i, f := range list {
		list[i].Name = homeName(p, f)
	}
	slices.SortStableFunc(list, func(a, b api.Failover) int { return strings.Compare(a.Name, b.Name) })

	p.Row("GROUP", "GATEWAY", "FAILOVER", "NEWEST POINT", "WITHOUT DISK", "LOST")
	for _, f := range list {
		lost := lossText(f)
		if f.State == api.FailoverMoved {
			lost = "-"
		}
		p.Row(f.Name, api.ContactLabel(f.Contact), f.State, pointText(cmp.Or(f.Newest, f.Point)), output.OrDash(strings.Join(f.Lacking, ", ")), lost)
	}

	for _, f := range list {
		showUnreadable(p, f)
		if f.State == api.FailoverFenced && f.Live != nil && len(f.Live.Disks) > 0 {
			p.Line("  %s: failed over to %s", f.Name, f.Live.Text())
		}
		if f.Served != nil && f.Served.Group != "" {
			p.Line("  %s: served at the standby site by gateway %s", f.Name, f.Served.Gateway)
		} else if f.Clone != nil {
			p.Line("  %s: the machine starts from %s; %s", f.Name, pointText(f.Point), cloneText(f.Clone))
		}
	}
}

// homeName returns GATEWAY/GROUP as at the group's home, also while the standby site serves it.
func homeName(p *output.Printer, f api.Failover) string {
	if f.Served != nil && f.Served.Home != "" {
		return f.Served.Home
	}
	return p.Group(f.Name)
}

// cloneText says how far the clone of a failover has filled its disks.
func cloneText(c *api.MigrationClone) string {
	switch {
	case c.Error != "":
		return fmt.Sprintf("clone %s cannot fill its disks: %s", c.Name, c.Error)
	case c.Filled:
		return "its new disks are complete"
	case c.Total == 0:
		return fmt.Sprintf("clone %s has not been created, or was deleted", c.Name)
	}
	return fmt.Sprintf("clone %s has filled %d%% of its disks", c.Name, int(100*float64(c.Done)/float64(c.Total)))
}

// lossText describes the lost writes, and never says only "nothing" for a point with lost ranges.
func lossText(f api.Failover) string {
	if len(f.LostRanges) == 0 {
		return f.Loss.Text()
	}
	return english.Plural(len(f.LostRanges), "damaged range", "") + "; of the later writes: " + f.Loss.Text()
}

func showUnreadable(p *output.Printer, f api.Failover) {
	if f.Error != "" {
		p.Line("  WARNING: %s: %s", f.Name, f.Error)
	}
	if f.Suspect {
		p.Line("  WARNING: %s: %s", f.Name, api.SuspectText)
	}
	if f.Unreadable > 0 {
		p.Line("  %s has %s, which no provider node could store", f.Name, english.Plural(int(f.Unreadable), "later point", ""))
	}

	for _, d := range f.Disks {
		if len(d.Lost) > 0 {
			p.Line("  WARNING: disk %s of volume %s has wrong data in place of lost blocks:", d.Place, d.Volume)
		}
		for _, r := range d.Lost {
			p.Line("    lost: %d bytes at %d", r.Len, r.Off)
		}
	}

	volume := ""
	for _, r := range f.LostRanges {
		if slices.ContainsFunc(f.Disks, func(d api.Disk) bool { return d.Volume == r.Volume }) {
			continue
		}
		if r.Volume != volume {
			volume = r.Volume
			p.Line("  WARNING: volume %s of %s has ranges without a good copy; a clone fails their reads, and a new disk gets a marker text there:", volume, f.Name)
		}
		p.Line("    lost: %d bytes at %d", r.Len, r.Off)
	}
}

func pointText(p api.Point) string {
	if p.Time.IsZero() {
		return fmt.Sprint(p.End)
	}
	return output.Time(p.Time)
}

func showDryRun(p *output.Printer, list []api.Failover) {
	plain := slices.Clone(list)
	for i := range plain {
		plain[i].Clone = nil
	}

	showFailovers(p, plain)

	for _, f := range list {
		if f.Served != nil {
			p.Line("\ngateway %s would serve %s", f.Served.Gateway, f.Served.Home)
			showServedWarnings(p, *f.Served)
		}
		if f.Clone != nil {
			p.Line("\n%s would start from %s, on a clone that fills:", f.Name, pointText(f.Point))
			showCloneDisks(p, f.Clone)
		}
	}

	p.Line("\nnothing was changed; a failover would fence %s, and no other group", groupsText(list))
	unforced := func(f api.Failover) bool { return !f.NeedsForce() || f.State == api.FailoverMoved }
	for _, gateway := range gatewaysOf(slices.DeleteFunc(slices.Clone(list), unforced)) {
		p.Line("gateway %s is not known to be gone, so the failover needs --force", gateway)
	}
}

func showCloneDisks(p *output.Printer, c *api.MigrationClone) {
	for _, v := range c.Volumes {
		p.Row("  "+v.Volume, c.Node, v.Place)
	}
}

func showFailedOver(p *output.Printer, list []api.Failover) {
	var served, released []api.Failover
	for _, f := range list {
		if f.Served != nil {
			served = append(served, f)
		} else {
			released = append(released, f)
		}
	}

	if len(served) > 0 {
		showServed(p, served)
	}
	if len(released) > 0 {
		showReleased(p, released)
	}
}

// showReleased describes groups that are failed over to plain disks.
func showReleased(p *output.Printer, list []api.Failover) {
	var arrivals []api.Arrival
	var release, revoke []string
	for _, f := range list {
		p.Line("group %s is failed over to %s", f.Name, pointText(f.Point))
		if f.Newest.Digest != "" {
			p.Line("  left out: the points up to %s, which stay at the provider", pointText(f.Newest))
		}

		p.Line("  lost: %s", lossText(f))
		showUnreadable(p, f)
		for _, d := range f.Disks {
			p.Row("  "+d.Volume, d.Node, d.Place)
		}

		if f.Clone != nil {
			showCloneDisks(p, f.Clone)
		}

		for _, name := range f.Lacking {
			p.Row("  "+name, "-", "no disk")
		}

		if len(f.Changed) > 0 {
			p.Line("  created, deleted or resized since that point: %s; read \"Fail over to an earlier point\" in the manual before you protect the machine again",
				strings.Join(f.Changed, ", "))
		}

		if f.Clone != nil {
			p.Line("  %s", cloneText(f.Clone))
		}
		if f.Clone != nil && f.Clone.Total > 0 { // the clone exists
			release = append(release, "weir clone delete "+shell.Word(f.Clone.Name))
		}

		arrivals = append(arrivals, f.Arrival())
	}

	for _, gateway := range gatewaysOf(list) {
		revoke = append(revoke, "weir cluster revoke "+shell.Word(gateway))
	}

	p.Line("\nfenced: %s, and no other group", groupsText(list))
	p.Line("nothing protects the data on these disks yet\n")
	steps := []string{api.ArrivalAdvice(arrivals...)}
	if len(release) > 0 {
		steps = append(steps, api.Step("when weir failover shows that the new disks are complete, shut the machine down and delete its clone; the disks stay", release...))
	}

	render.Advice(p, "", api.Steps(append(steps,
		api.Step("after a break-in, revoke the old gateway, or it can take its groups back", revoke...))...))
}

func groupsText(list []api.Failover) string {
	var names []string
	for _, f := range list {
		names = append(names, f.Name)
	}
	return strings.Join(names, ", ")
}

// gatewaysOf returns the sorted names of the groups' gateways.
func gatewaysOf(list []api.Failover) (names []string) {
	for _, f := range list {
		names = append(names, f.Gateway)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
