package analyze

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/workflow"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// ExplainCommand returns weir explain.
func ExplainCommand() *cobra.Command {
	r := &cli.Remote{}
	var part, file string
	var top int
	var details bool
	ranged, topped := explainRange(r, &part, &file), explainTop(r, &top)
	c := &cobra.Command{
		Use:   "explain VOLUME[@POINT]",
		Short: "Show how the changes of a volume were classified, and what each class has sent",
		Args:  cobra.ExactArgs(1),
		Long: "Shows for each class of change how much hosts have changed during the last day, and how much was sent. With @POINT, it\n" +
			"shows how much that recovery point changed in each class.\n\n" +
			"--details, --range, --file and --json show the file system structures, the blocks that a recovery point changed with\n" +
			"their classes, and the bytes that the latest epochs sent. Without @POINT, they use the newest point.",
		Example: "  weir explain web\n" +
			"  weir explain web --top 10\n" +
			"  weir explain web --file /var/log/syslog\n" +
			"  weir explain web@noon --range 1G+64K",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case c.Flags().Changed("top"):
				return topped(c, args)
			case details || r.JSON || part != "" || file != "":
				return ranged(c, args)
			}
			return r.Do(func(d *client.Client) error { return explainBriefly(c, d, args[0]) })
		},
	}

	r.AddFlags(c)
	c.Flags().StringVar(&part, "range", "", "bytes to examine, as `OFF+LEN`, for example 1G+64K (default: the whole volume)")
	c.Flags().StringVar(&file, "file", "", "`PATH` of a file on the volume to examine instead")
	c.Flags().IntVar(&top, "top", 0, "instead list the `N` files that cost the most bytes on the wire since the gateway's start")
	c.Flags().BoolVar(&details, "details", false, "list the structures, changes and packaging decisions of the whole volume")
	c.MarkFlagsMutuallyExclusive("range", "file", "top")
	c.MarkFlagsMutuallyExclusive("details", "top")
	return c
}

// explainBriefly prints the classes of a volume's last day, or those of a recovery point.
func explainBriefly(c *cobra.Command, d *client.Client, name string) error {
	volume, err := resolveVolume(c, d, name)
	if err != nil {
		return err
	}

	out := c.OutOrStdout()
	more := api.Step("for the blocks and the packaging decisions, run", shell.Join("weir", "explain", name, "--details"))
	if strings.Contains(volume, "@") {
		e, err := d.Explain(c.Context(), volume, 0, 0)
		if err != nil {
			return err
		}

		return output.Text(out, func(p *output.Printer) {
			if e.Changes == nil { // the notes say why
				showHeading(p, e)
				return
			}
			p.Line("volume %s", name)
			showChangeTotals(p, e.Changes)
			p.Line("")
			render.Advice(p, "", more)
		})
	}

	table, period, err := classesOf(c.Context(), d, volume)
	if err != nil {
		return err
	}
	if err := output.Text(out, func(p *output.Printer) { p.Line("volume %s, %s\n", name, period) }); err != nil {
		return err
	}
	if err := table.Print(out); err != nil {
		return err
	}

	return output.Text(out, func(p *output.Printer) {
		p.Line("")
		render.Advice(p, "", api.Steps(api.Step("for the files that cost the most, run on its gateway", shell.Join("weir", "explain", name, "--top", "10")), more))
	})
}

// classesOf returns the classes of a volume, and the period that they cover. A node keeps no
// figures by day.
func classesOf(ctx context.Context, d *client.Client, volume string) (_ classes.Table, period string, _ error) {
	traffic, err := client.Do(ctx, d, calls.GetVolumeTraffic, calls.OfVolume{Volume: volume})
	if !errors.Is(err, api.ErrUnsupported) && !errors.Is(err, api.ErrNotFound) {
		return classes.OfTraffic(traffic.Classes), "the last day (since " + output.Time(traffic.Since) + ")", err
	}

	status, err := d.Status(ctx)
	if err != nil {
		return classes.Table{}, "", err
	}

	period = "since the gateway's start"
	if status.Role == api.RoleProvider {
		period = "only the newest recovery point; its gateway shows the last day"
	}

	v, err := client.Do(ctx, d, calls.GetVolume, calls.OfVolume{Volume: volume})
	return classes.OfChunks(v.Chunks), period, err
}

// resolveVolume turns the command's argument into VOLUME or VOLUME@POINT, as the API accepts them.
func resolveVolume(c *cobra.Command, d *client.Client, arg string) (string, error) {
	volume, err := lookup.VolumeID(c.Context(), d, arg)
	name, _, hasPoint := strings.Cut(volume, "@")
	if err != nil || !hasPoint {
		return volume, err
	}
	at, err := lookup.Read(c, d, arg)
	if err != nil {
		return "", err
	}
	return name + "@" + at.Point, nil
}

// explainRange runs explain for a range or a file.
func explainRange(r *cli.Remote, part, file *string) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Explanation, error) {
		volume, err := resolveVolume(c, d, args[0])
		if err != nil {
			return api.Explanation{}, err
		}
		if *file != "" {
			return workflow.ExplainFile(c.Context(), d, volume, *file)
		}

		off, n, err := parseRange(*part)
		if err != nil {
			return api.Explanation{}, err
		}
		return d.Explain(c.Context(), volume, off, n)
	}, showExplanation)
}

// parseRange parses OFF+LEN. An empty string means the whole volume.
func parseRange(s string) (off, n int64, err error) {
	if s == "" {
		return 0, 0, nil
	}

	first, length, ok := strings.Cut(s, "+")
	if !ok {
		return 0, 0, fmt.Errorf("%w: range %q is not OFF+LEN", exit.ErrUsage, s)
	}
	if off, err = cli.ParseSize(first); err != nil {
		return 0, 0, err
	}
	if n, err = cli.ParseSize(length); err == nil && n == 0 {
		err = fmt.Errorf("%w: range %q is empty", exit.ErrUsage, s)
	}
	return off, n, err
}

func showHeading(p *output.Printer, e api.Explanation) {
	p.Line("volume %s, %s at %d", e.Volume, output.Size(e.Range.Len), e.Range.Off)
	for _, n := range e.Notes {
		p.Line("  %s", n)
	}
}

func showExplanation(p *output.Printer, e api.Explanation) {
	showHeading(p, e)
	if len(e.Parts) > 0 {
		p.Line("")
		p.Row("FROM", "BYTES", "WHAT", "FILE")
		for _, x := range e.Parts {
			p.Row(x.Range.Off, x.Range.Len, x.Region, output.OrDash(x.Path))
		}
	}

	if e.Changes != nil {
		showChanges(p, e.Changes)
	}

	showDecisions(p, e.Decisions)

	for _, x := range e.Epochs {
		name := ""
		if x.Name != "" {
			name = " (" + x.Name + ")"
		}
		p.Line("\nepoch that ends at %d%s: hosts wrote or discarded %s, packs %s",
			x.Point.End, name, output.Size(x.HostBytes), output.Size(x.WireBytes))
		if len(x.Chunks) > 0 {
			render.Chunks(p, x.Chunks)
		}
	}

	if len(e.Chunks) > 0 {
		p.Line("\nsince the start:")
		render.Chunks(p, e.Chunks)
	}
}

func showChangeTotals(p *output.Printer, c *api.ExplainChanges) {
	p.Line("\npoint that ends at %d changed:", c.Point.End)
	switch {
	case !c.Complete && c.Since != nil:
		p.Line("  the previous point is not retained, so all changes since point %d are listed", c.Since.End)
	case !c.Complete:
		p.Line("  no earlier point is retained, so the volume's whole content is listed")
	}

	if len(c.Totals) == 0 {
		p.Line("  nothing in the range")
		return
	}

	p.Row("CLASS", "CHUNKS", "CONTENT")
	for _, t := range c.Totals {
		p.Row(classes.Name(t.Class), t.Chunks, output.USize(t.Bytes))
	}
}

func showChanges(p *output.Printer, c *api.ExplainChanges) {
	const shown = 40
	showChangeTotals(p, c)
	if len(c.Totals) == 0 {
		return
	}

	p.Line("")
	p.Row("FROM", "BYTES", "CLASS", "")

	for _, x := range c.Chunks[:min(shown, len(c.Chunks))] {
		zero := ""
		if x.Zero {
			zero = "zeroes"
		}
		p.Row(x.Offset, x.Length, classes.Name(x.Class), zero)
	}

	if more := uint64(max(len(c.Chunks)-shown, 0)) + c.Omitted; more > 0 {
		p.Line("  and %d more; --range narrows it, --json lists up to %d", more, len(c.Chunks))
	}
}

// explainTop runs explain with --top, which lists the files that cause the most replication
// traffic.
func explainTop(r *cli.Remote, limit *int) func(*cobra.Command, []string) error {
	return cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.TopFiles, error) {
		switch {
		case *limit <= 0:
			return api.TopFiles{}, fmt.Errorf("%w: --top is the number of files to list, at least 1", exit.ErrUsage)
		case strings.Contains(args[0], "@"):
			return api.TopFiles{}, fmt.Errorf("%w: --top counts since the gateway's start: name a volume, not a point", exit.ErrUsage)
		}
		return d.TopFiles(c.Context(), args[0], *limit)
	}, showTopFiles)
}

func showTopFiles(p *output.Printer, t api.TopFiles) {
	p.Line("volume %s, since %s: %s changed, %s on the wire", t.Volume, t.Since.Local().Format("2006-01-02 15:04:05"), output.Size(t.Changed), output.Size(t.Wire))
	for _, n := range t.Notes {
		p.Line("  %s", n)
	}

	p.Line("")
	p.Row("WIRE", "CHANGED", "CLASSES", "INODE", "FILE")
	for _, f := range t.Files {
		p.Row(output.Size(f.Wire), output.Size(f.Changed), classMix(f.Classes), f.Inode, f.Path)
	}

	for _, r := range t.Elsewhere {
		p.Row(output.Size(r.Wire), output.Size(r.Changed), classMix(r.Classes), "-", "("+r.Region+")")
	}

	if t.Omitted > 0 {
		p.Row("", "", "", "", fmt.Sprintf("and %d files more", t.Omitted))
	}
	if t.Forgotten > 0 {
		p.Row(output.Size(t.Forgotten), "", "", "-", "(cheap ranges that are no longer listed separately)")
	}
}

// classMix formats changed bytes by class on one line.
func classMix(list []api.ClassBytes) string {
	var out []string
	for _, c := range list {
		out = append(out, fmt.Sprintf("%s %s", classes.Name(c.Class), output.Size(c.Bytes)))
	}
	return strings.Join(out, ", ")
}
