package standby

import (
	"fmt"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/partial"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// WaitCommand returns weir wait.
func WaitCommand() *cobra.Command {
	r := &cli.Remote{}
	var limit time.Duration
	var all bool

	one := cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.WaitResult, error) {
		volume, err := lookup.VolumeID(c.Context(), d, args[0])
		if err != nil {
			return api.WaitResult{}, err
		}
		report, end := waitProgress(c, d, r.JSON)
		defer end()
		return workflow.WaitForVolume(c.Context(), d, volume, limit, report)
	}, showWaited)

	many := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.WaitResult, error) {
		volumes, unknown := volumesToWaitFor(c, d)
		report, end := waitProgress(c, d, r.JSON)
		defer end()
		results, err := workflow.WaitForVolumes(c.Context(), d, volumes, limit, report)
		return results, partial.Join(unknown, err)
	}, func(p *output.Printer, list []api.WaitResult) {
		for _, w := range list {
			showWaited(p, w)
		}
	})

	c := &cobra.Command{
		Use:   "wait VOLUME | wait --group GROUP | wait --all",
		Short: "Wait until all earlier writes are committed and on every standby disk",
		Args:  cobra.MaximumNArgs(1),
		Example: "  weir wait web\n" +
			"  weir wait --group shop --timeout 10m",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			switch group := c.Flags().Changed("group"); {
			case len(args) == 1 && !all && !group:
				return one(c, args)
			case len(args) == 0 && all != group:
				return many(c, args)
			}
			return api.Advise(fmt.Errorf("%w: give one of VOLUME, --group and --all", exit.ErrUsage), "usage: %s", c.UseLine())
		},
	}

	r.AddFlags(c)
	c.Flags().DurationVar(&limit, "timeout", 0, "stop waiting after this time (default: never)")
	c.Flags().String("group", "", "wait for all volumes of this `GROUP`")
	c.Flags().BoolVar(&all, "all", false, "wait for all volumes, except those of groups that were cut over")
	return c
}

// volumesToWaitFor returns the volumes selected by --group or --all. A group that is not open is an
// error, because its writes are unknown, but the volumes of the other groups are still returned.
func volumesToWaitFor(c *cobra.Command, d *client.Client) (volumes []string, err error) {
	name, err := lookup.NamedGroup(c, nil)
	if err != nil {
		return nil, err
	}

	st, err := d.Status(c.Context())
	if err == nil && st.Health.State == api.HealthStarting {
		err = fmt.Errorf("%w: the daemon is starting", api.ErrUnavailable)
	}

	if err == nil && name != "" {
		_, err = st.Group(name)
		st.Groups = st.Matching(name)
	}

	if err != nil {
		return nil, err
	}

	for _, g := range st.Groups {
		switch {
		case name == "" && g.Moved:
		case g.Health.State == api.HealthStarting, g.Health.State == api.HealthFailed:
			err = partial.Join(err, fmt.Errorf("%w: group %s: %s", api.ErrUnavailable, g.Name, g.Health.Reason))
		default:
			volumes = append(volumes, g.Volumes...)
		}
	}

	return volumes, err
}

func showWaited(p *output.Printer, w api.WaitResult) {
	where := "and on " + english.Plural(len(w.Disks), "disk", "")
	if len(w.Disks) == 0 {
		where = "(the volume has no standby disk)"
	}
	p.Line("%s: point %d is committed %s, after %.1f s", w.Volume, w.Point.End, where, w.Seconds)
}

// waitProgress returns the function that shows the progress of a wait, until end is called.
func waitProgress(c *cobra.Command, d *client.Client, quiet bool) (report func(api.Progress), end func()) {
	bar := output.NewBar(c.ErrOrStderr(), quiet)
	if !bar.Visible() {
		return bar.Report, bar.Close
	}

	report, stop := workflow.FollowFirstCopies(c.Context(), d, bar.Report)
	return report, func() {
		stop()
		bar.Close()
	}
}
