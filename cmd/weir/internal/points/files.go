package points

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func listFilesCommand(r *cli.Remote) *cobra.Command {
	var limit int
	var long bool
	c := &cobra.Command{
		Use:               "ls VOLUME@POINT [PATH]",
		ValidArgsFunction: cli.Complete(cli.PointNames, cli.FreeText),
		Short:             "List a directory of a volume as it was at a point",
		Long: "Reads ext4, XFS and NTFS without mounting them. Paths are those of the machine itself. A file system that its /etc/fstab\n" +
			"does not list appears under its location, as in \"partition 2:/etc\". If the volume holds several systems, all of them\n" +
			"appear in that way, and logical volumes are listed as files. A byte that is not UTF-8 is shown as \\xNN, and is\n" +
			"accepted in that form.\n\n" + lookup.PointHelp,
		Args:        cobra.RangeArgs(1, 2),
		Example:     "  weir snapshot ls web@noon /etc",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.PointFiles, error) {
			at, err := lookup.Read(c, d, args[0])
			if err != nil {
				return api.PointFiles{}, err
			}
			dir := "/"
			if len(args) == 2 {
				dir = args[1]
			}
			return d.PointFiles(c.Context(), at.Group, at.Point, at.Volume, dir, limit)
		}, func(p *output.Printer, d api.PointFiles) { showPointFiles(p, d, long) }),
	}

	c.Flags().IntVar(&limit, "limit", 1000, "maximum number of entries to list")
	c.Flags().BoolVarP(&long, "long", "l", false, "also show mode, links, owner, the size in bytes and the targets of symbolic links")
	return c
}

func showPointFiles(p *output.Printer, d api.PointFiles, long bool) {
	for _, n := range d.Notes {
		p.Line("%s", n)
	}

	switch {
	case d.FileSystem == "":
		return
	case long:
		showLong(p, d.Items)
	default:
		p.Row("TYPE", "SIZE", "CHANGED", "NAME")
		for _, f := range d.Items {
			p.Row(f.Type, output.Size(f.Size), output.Time(f.Modified), f.Name)
		}
	}

	if d.Omitted > 0 {
		p.Line("%d more entries: give a larger --limit", d.Omitted)
	}
	if !d.Complete {
		p.Line("Files may be missing from this list: the directory is damaged or too large, or a journal was not replayed.")
	}
}

func showLong(p *output.Printer, files []api.PointFile) {
	p.Row("MODE", "LINKS", "UID", "GID", "BYTES", "CHANGED", "NAME")

	for _, f := range files {
		name := f.Name
		if f.Target != "" {
			name = fmt.Sprintf("%s -> %s", f.Name, f.Target)
		}
		if f.UID == nil || f.GID == nil {
			p.Row(f.Type, "-", "-", "-", f.Size, output.Time(f.Modified), name)
		} else {
			p.Row(f.ModeText, f.Links, *f.UID, *f.GID, f.Size, output.Time(f.Modified), name)
		}
	}
}
