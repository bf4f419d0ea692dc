package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// vmFailback holds the flags of weir failback.
type vmFailback struct {
	remote                             cli.Remote
	in                                 api.FailbackRequest
	yes, dryRun, status, cancel, force bool
	release, undo                      bool
}

// FailbackCommand returns weir failback.
func FailbackCommand() *cobra.Command {
	var b vmFailback
	c := &cobra.Command{
		Use:   "failback [GATEWAY|MACHINE]",
		Short: "Return failed-over VMs and attached volumes to their home site",
		Args:  cobra.MaximumNArgs(1),
		Long: "Run this on a provider node, and then on the gateway of each home host, where it authorizes overwriting the VMs. Weir copies\n" +
			"the differences while the machines run, shuts them down, and starts them at home. The command returns when the failback has\n" +
			"ended or needs another command. If it is interrupted, the failback continues. Without a machine or a plan, it lists the failbacks.\n\n" +
			"GATEWAY returns all attached volumes of that home gateway. MACHINE may also be a volume, a group or a plan. Attached volumes\n" +
			"return as soon as their hosts have detached at both sites. A host that never logged out at home is refused afterwards,\n" +
			"until it is attached again.",
		Example: "  weir failback --plan shop\n" +
			"  weir failback --plan shop --status\n" +
			"  weir failback web --to gw3\n" +
			"  weir failback datastore --lost",
		Annotations: cli.Properties{
			Target: cli.EachCluster,
			AfterInterrupt: api.Step("A failback that has started continues, and so does one that you have authorized. To check, run",
				"weir failback SUBJECT --status"),
		}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				b.in.Machine = args[0]
			}
			if err := b.check(c); err != nil {
				return err
			}
			return b.remote.Do(func(d *client.Client) error { return b.run(c, d) })
		},
	}

	b.remote.AddFlags(c)
	f := c.Flags()
	f.StringVar(&b.in.Plan, "plan", "", "all VMs and volumes of the recovery `PLAN` that are at the standby site")
	addSelection(c, &b.in.Selection)
	f.StringArrayVar(&b.in.To, "to", nil, "at the node: return to the `GATEWAY` of a replacement host; OLD=NEW replaces only one host")
	f.BoolVar(&b.in.Hold, "hold", false, "at the node: only copy; repeat the command without this flag to shut the machines down")
	f.BoolVar(&b.yes, "yes", false, "at a gateway: do not ask")
	f.BoolVar(&b.dryRun, "dry-run", false, "at a gateway: only show what the failback would change on its host")
	f.StringVar(&b.in.Dir, "dir", "", "at a gateway: the `DIR` for new images and saved blocks (default: beside the VM's images, or libvirt's default pool)")
	f.StringVar(&b.in.Libvirt, "libvirt", "", "at the gateway of a replacement host: the `URI` of libvirt (default qemu:///system)")
	f.BoolVar(&b.status, "status", false, "only show the progress and the next command")
	f.BoolVar(&b.cancel, "cancel", false, "keep the machines at the standby site; after the switch, only those that cannot start at home")
	f.BoolVar(&b.force, "force", false, "with --cancel at the node: give up at any stage, and leave all machines as they are")
	f.BoolVar(&b.in.Lost, "lost", false, "at a home gateway, if the gateway that serves its volumes is lost: take them back without that gateway's unsent writes")
	f.BoolVar(&b.release, "release", false, "at a home gateway, if the standby site is lost: use the last recovery point that has arrived")
	f.BoolVar(&b.undo, "undo", false, "at a home gateway, if the standby site is lost: return the VMs and volumes to their state before the failback")
	return c
}

func (b *vmFailback) check(c *cobra.Command) error {
	starts := slices.ContainsFunc([]string{"host", "machine", "to", "hold", "yes", "dry-run", "dir", "libvirt", "release", "undo", "lost"}, c.Flags().Changed)
	switch {
	case b.in.Plan != "" && b.in.Machine != "", b.in.Plan == "" && b.in.Machine == "" && (starts || b.cancel || c.Flags().Changed("plan")):
		return fmt.Errorf("%w: give either a gateway, a volume or a machine, or --plan with the name of a plan", exit.ErrUsage)
	case b.force && !b.cancel:
		return fmt.Errorf("%w: --force needs --cancel", exit.ErrUsage)
	case b.status && b.cancel, starts && (b.status || b.cancel):
		return fmt.Errorf("%w: --status and --cancel cannot be combined with each other, or with the flags that start a failback", exit.ErrUsage)
	case b.release && b.undo:
		return fmt.Errorf("%w: give either --release or --undo", exit.ErrUsage)
	case b.release:
		b.in.Reclaim = api.ReclaimRelease
	case b.undo:
		b.in.Reclaim = api.ReclaimUndo
	}

	return nil
}

func (b *vmFailback) run(c *cobra.Command, d *client.Client) (err error) {
	if b.in.Machine != "" {
		b.in.Machine = lookup.RecordedMachine(c.Context(), d, b.in.Machine)
	}

	var st api.Status
	if b.in.Machine != "" && !b.in.Lost && b.in.Reclaim == "" && !b.force {
		st, _ = d.Status(c.Context()) // the requests below report a failure
		groups := b.directGroups(c, d, st)
		if len(groups) > 0 && (b.status || b.cancel) {
			return b.direct(c, d, st, groups)
		}
		if slices.ContainsFunc(groups, isReturning) {
			return errDirect(b.in.FailbackScope)
		}
	}

	var run api.FailbackRun
	switch {
	case b.in.FailbackScope == api.FailbackScope{}:
		return b.list(c, d)
	case b.in.Lost:
		return b.takeFromLost(c, d)
	case b.status:
		run, err = b.latest(c, d)
		if home, found := runAtHome(st, b.in.FailbackScope); found && errors.Is(err, api.ErrNotFound) {
			return b.remote.Print(c, home, func(p *output.Printer) { showAtHome(p, home) })
		}
	case b.cancel:
		run, err = client.Do(c.Context(), d, calls.CancelFailback, calls.With[api.FailbackCancel]{Body: api.FailbackCancel{FailbackScope: b.in.FailbackScope, Force: b.force}})
	default:
		run, err = b.request(c, d)
	}

	follows := !b.status && !b.dryRun
	if err == nil && follows {
		b.in.FailbackScope = run.FailbackScope
		run, err = b.follow(c, d, run)
	}

	if err == nil {
		err = b.remote.Print(c, run, func(p *output.Printer) { showFailbackRun(p, run) })
	}

	switch {
	case err != nil || !follows:
		return err
	case run.Action != "" && (run.Stage == api.StageStarting || run.Stage == api.StageCanceling):
		state := "a machine may be running at neither site"
		if run.OnlyVolumes() {
			state = "a volume may be served at neither site"
		}
		return api.Advise(errors.New(state), "%s", run.Action)
	case run.Action != "" || b.in.Reclaim != "":
	case run.Ended.IsZero():
		state := "the failback continues when the hosts have detached"
		if cause, _ := run.Obstacle(); cause != "" {
			state = "the failback is held up, and continues when you have removed the cause"
		}
		return api.Advise(errors.New(state), "%s", api.Step("to see the progress", run.Command()+" --status"))
	case run.Stage == api.StageCanceled && !b.cancel:
		return fmt.Errorf("the failback of %s was canceled", run.Title())
	case len(run.LeftOut()) > 0 && !b.cancel:
		state := "some machines are still at the standby site"
		if run.OnlyVolumes() {
			state = "some volumes are still at the standby site"
		}
		return api.Advise(errors.New(state), "%s", api.Step("when you have removed the cause, run on "+run.Node, run.Command()))
	}

	return nil
}

func (b *vmFailback) list(c *cobra.Command, d *client.Client) error {
	list, err := client.Do(c.Context(), d, calls.ListFailbackRuns, calls.None{})
	if err != nil {
		return err
	}

	st, err := d.Status(c.Context())
	if err != nil {
		return err
	}

	groups := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool { return g.Failback == "" })
	direct, err := directRuns(c.Context(), d, st, groups)
	if err != nil {
		return err
	}
	list.Items = append(list.Items, direct...)

	return b.remote.Print(c, list, func(p *output.Printer) {
		if len(list.Items) == 0 {
			render.Advice(p, "", api.Step("there is no failback; to start one, run on a provider node",
				"weir failback GATEWAY", "weir failback --plan PLAN"))
		}
		for _, run := range list.Items {
			showFailbackRun(p, run)
			p.Line("")
		}
	})
}

func (b *vmFailback) latest(c *cobra.Command, d *client.Client) (api.FailbackRun, error) {
	list, err := client.Do(c.Context(), d, calls.ListFailbackRuns, calls.None{})
	if err != nil {
		return api.FailbackRun{}, err
	}
	return b.in.Find(list.Items)
}

// request starts the failback at a node. At a gateway, it shows the effects and has them confirmed.
func (b *vmFailback) request(c *cobra.Command, d *client.Client) (api.FailbackRun, error) {
	if b.dryRun {
		if st, err := d.Status(c.Context()); err != nil || st.Role == api.RoleProvider {
			return api.FailbackRun{}, cmp.Or(err, fmt.Errorf("%w: --dry-run is for a gateway; the command at a node changes no machine by itself", exit.ErrUsage))
		}
	}

	in := calls.With[api.FailbackRequest]{Body: b.in}
	run, err := client.Do(c.Context(), d, calls.RequestFailback, in)
	if err != nil || run.Confirmation == "" || b.dryRun {
		return run, err
	}

	if !b.remote.JSON || !b.yes {
		for _, effect := range run.Effects {
			for line := range strings.SplitSeq(effect, "\n") {
				fmt.Fprintln(c.ErrOrStderr(), output.Escape(line, ""))
			}
		}
	}

	if !b.yes && !(cli.AtTerminal(c) && cli.Confirmed(c, "Authorize this?")) {
		return run, api.Advise(fmt.Errorf("%w: the failback was not authorized, and nothing was changed", exit.ErrUsage), "to authorize it, add --yes")
	}

	in.Body.Authorize = run.Confirmation
	return client.Do(c.Context(), d, calls.RequestFailback, in)
}

const (
	// Each poll lists all machines, so a large failback is polled less often.
	failbackPoll           = 100 * time.Millisecond
	failbackPollPerMachine = 2 * time.Millisecond

	failbackPatience = time.Minute // with a task that fails, or a daemon that does not answer
)

// follow returns when the failback has ended, needs a command, or keeps failing.
func (b *vmFailback) follow(c *cobra.Command, d *client.Client, run api.FailbackRun) (api.FailbackRun, error) {
	bar := output.NewBar(c.ErrOrStderr(), b.remote.JSON)
	defer bar.Close()

	var err error
	var shown bool // the reason for the present wait
	for healthy := time.Now(); run.Ended.IsZero() && run.Action == "" && time.Since(healthy) < failbackPatience; {
		progress := run.Progress()
		switch {
		case progress.Waiting == "":
			bar.Report(progress)
			shown = false
		case !shown && !b.remote.JSON:
			bar.Close()
			shown = true
			fmt.Fprintln(c.ErrOrStderr(), output.Escape(headline(run), "\n"))
		}

		if err == nil && progress.Waiting == "" {
			healthy = time.Now()
		}

		select {
		case <-c.Context().Done():
			return run, c.Context().Err()
		case <-time.After(failbackPoll + time.Duration(len(run.Machines))*failbackPollPerMachine):
		}

		var next api.FailbackRun
		if next, err = b.latest(c, d); err == nil {
			next.Notes = run.Notes
			run = next
		}
	}

	return run, err
}

// headline returns the state of a failback, followed by the advice for its obstacle or its wait.
func headline(run api.FailbackRun) string {
	return strings.TrimSuffix(api.Steps("Failback of "+run.Title()+": "+run.Text(), run.Advice()), "\n")
}

func showFailbackRun(p *output.Printer, run api.FailbackRun) {
	p.Line("Failback of %s: %s", run.Title(), run.Text())
	render.Advice(p, "  do: ", run.Advice())
	p.Line("")
	if run.OnlyVolumes() {
		p.Row("GROUP", "HOME", "TASK")
	} else {
		p.Row("MACHINE", "HOME", "TASK")
	}

	for _, m := range run.Machines {
		task := cmp.Or(m.Progress.What, "-")
		if m.Progress.Total > 0 {
			task += fmt.Sprintf(", %d%%", 100*m.Progress.Done/m.Progress.Total)
		}
		p.Row(m.Title(), m.Home, task)
	}

	notes := slices.Concat(run.Notes, run.Effects, run.HostSteps())
	advised := map[string]bool{run.Advice(): true}
	for _, m := range run.Machines {
		if u := m.Unsent; len(u.Files) > 0 {
			notes = append(notes, api.Step(fmt.Sprintf("%s had %s of unsent writes; they are saved on its home host, as overlays of snapshot %s", m.Title(), output.Size(u.Bytes), u.Snapshot), u.Files...))
		}
		if m.LeftOut != "" {
			notes = append(notes, m.Title()+" stays at the standby site: "+m.LeftOut)
		}
		if m.Error != "" && len(run.Machines) > 1 { // the first line has only one
			note := m.Error
			cause, advice := api.SplitObstacle(m.Error)
			if advised[advice] {
				note = cause
			}
			advised[advice] = true
			notes = append(notes, m.Title()+": "+note)
		}
	}

	if run.Downtime > 0 && run.OnlyVolumes() {
		notes = append(notes, fmt.Sprintf("%.1f s passed between the handover and the opening at home", run.Downtime))
	} else if run.Downtime > 0 {
		notes = append(notes, fmt.Sprintf("%.1f s passed between the last shutdown and the first start", run.Downtime))
	}

	if run.Action != run.Advice() {
		notes = append(notes, run.Action)
	}

	showDetachSteps(p, run)
	for _, note := range notes {
		if note != "" {
			p.Line("")
			render.Advice(p, "", note)
		}
	}
}

// showDetachSteps prints the recipe with which hosts detach the volumes at the standby site.
func showDetachSteps(p *output.Printer, run api.FailbackRun) {
	volumes := recipe.OfFailback(run)
	if len(volumes) == 0 {
		return
	}

	p.Line("")
	p.Line("When the downtime may begin, stop the applications, and run these steps on the host.")
	render.Recipes(p, recipe.Usual(recipe.Detach, volumes))

	var names []string
	for _, v := range volumes {
		names = append(names, v.Name)
	}

	i := slices.IndexFunc(run.Machines, func(m api.FailbackMachine) bool { return len(m.Detach) > 0 })
	text := "the flag --for selects another kind of host; to print these steps again, run on " + run.Machines[i].ServedBy()
	render.Advice(p, "", api.Step(text, recipe.Command(recipe.Detach, names...)))
}
