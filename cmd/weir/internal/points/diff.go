package points

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/classes"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func diffCommand(r *cli.Remote) *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use:   "diff VOLUME@POINT VOLUME[@POINT]",
		Short: "List the files that were created, changed, renamed or deleted between two points",
		Long: "Compares a volume at two recovery points, or at one point and now, and lists the changed files on ext4, XFS and NTFS. On\n" +
			"NTFS, changes that are only in the file system's own log are not seen.\n\n" + lookup.PointHelp,
		Args:        cobra.ExactArgs(2),
		Example:     "  weir snapshot diff web@noon web   # what has changed since noon",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.SnapshotDiff, error) {
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			return diffPoints(c, d, args, limit, b)
		}, showDiff),
	}

	c.Flags().IntVar(&limit, "limit", 1000, "maximum number of files to list")
	return c
}

func diffPoints(c *cobra.Command, d *client.Client, args []string, limit int, b *output.Bar) (out api.SnapshotDiff, err error) {
	volume, first, _ := strings.Cut(args[0], "@")
	other, second, _ := strings.Cut(args[1], "@")
	if volume == "" || first == "" || other != volume {
		return out, fmt.Errorf("%w: want VOLUME@POINT and the same VOLUME, with or without @POINT", exit.ErrUsage)
	}

	var from, to lookup.Found
	if from, err = lookup.Read(c, d, args[0]); err == nil && second != "" {
		to, err = lookup.Read(c, d, args[1])
	}
	if err == nil {
		volume, err = lookup.VolumeID(c.Context(), d, volume)
	}
	if err == nil {
		out, err = d.Diff(c.Context(), volume, from.Point, to.Point, limit, b.Report)
	}

	// The daemon looks for an end in the volume's present group first.
	if err == nil && (!from.Asked.IsZero() && out.From != from.Snapshot.Point || !to.Asked.IsZero() && out.To != to.Snapshot.Point) {
		err = api.Advise(fmt.Errorf("%w: the volume has moved since that time, and both of its groups have a point with the same end", api.ErrConflict),
			"choose another time, or a snapshot")
	}

	return out, err
}

func showDiff(p *output.Printer, d api.SnapshotDiff) {
	p.Line("%s: %s changed between points %d and %d", d.Volume, output.Size(d.Changed), d.From.End, d.To.End)
	for _, c := range d.Classes {
		p.Row("  "+classes.Name(c.Class), output.Size(c.Bytes))
	}

	for _, e := range d.Elsewhere {
		p.Row("  in "+e.Region, output.Size(e.Bytes))
	}

	if d.FileSystem == "" {
		p.Line("no file system was recognized on the volume, so no files can be named")
		return
	}

	p.Line("")
	p.Row("CHANGE", "BYTES", "PATH")

	for _, f := range d.Files {
		path := f.Path
		if f.OldPath != "" {
			path = f.OldPath + " -> " + f.Path
		}
		p.Row(f.Change, output.Size(f.Bytes), path)
	}

	if d.Omitted > 0 {
		p.Line("%d more files: give a larger --limit", d.Omitted)
	}
	if !d.Complete {
		p.Line("the list is incomplete: the file system is damaged, or has too many files or too long a journal to examine")
	}
}
