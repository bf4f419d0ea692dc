package points

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/transfer/export"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// exportCommand is weir snapshot export.
func exportCommand(r *cli.Remote) *cobra.Command {
	var format string
	var job, salvage bool
	c := &cobra.Command{
		Use:   "export VOLUME@POINT FILE",
		Short: "Export a volume at a recovery point to an image file, or to the standard output",
		Args:  cobra.ExactArgs(2),
		Long: "Writes a sparse raw image, or a qcow2 image if FILE ends in .qcow2, which needs qemu-img. If FILE is -, the raw image goes\n" +
			"to the standard output. The content is checked against the point's state hash; if it differs, the command fails and\n" +
			"leaves no file. The point cannot be deleted during the export.\n\n" +
			"With --job, the daemon writes the image on its own computer, and FILE must be an absolute path there. The command then\n" +
			"prints the job's ID, for weir job wait, show and cancel.\n\n" + lookup.PointHelp,
		Example:     "  weir snapshot export web@noon web.qcow2 --format qcow2",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			d, err := r.Connect()
			if err != nil {
				return err
			}
			defer d.Close()

			if job && salvage {
				return fmt.Errorf("%w: --salvage cannot be combined with --job", exit.ErrUsage)
			}

			if !c.Flag("format").Changed {
				var misleading bool
				format, misleading = export.FormatOf(args[1])
				if misleading && !r.JSON {
					fmt.Fprintln(c.ErrOrStderr(), "warning: the file will be a raw image despite its name; convert it with qemu-img if you need another format")
				}
			}

			if job {
				return exportJob(c, r, d, args, format)
			}

			sink, err := newSink(c, args[1], format)
			if err != nil {
				return err
			}

			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()

			if salvage {
				return errors.Join(salvagePoint(c, d, args[0], sink, b), sink.Close())
			}
			return errors.Join(exportPoint(c, d, args[0], sink, b), sink.Close())
		},
	}

	c.Flags().BoolVar(&salvage, "salvage", false, "write zeroes in place of lost blocks of one volume, list them, and keep the image")
	c.Flags().StringVar(&format, "format", "raw", "`raw|qcow2`, whatever the name of FILE")
	c.Flags().BoolVar(&job, "job", false, "have the daemon write FILE on its own computer, as a job; needs the role admin")
	return withMomentForm(c, "with a NAME and a directory: export all volumes of the common snapshot of these `GROUPS`", exportMoment(r, &format))
}

// exportJob starts a job in which the daemon writes the image.
func exportJob(c *cobra.Command, r *cli.Remote, d *client.Client, args []string, format string) error {
	at, err := lookup.Read(c, d, args[0])
	if err != nil {
		return err
	}
	j, err := d.ExportJob(c.Context(), at.Group, at.Point, api.Export{Volume: at.Volume, File: args[1], Format: format})
	if err != nil {
		return err
	}
	return r.Print(c, j, func(p *output.Printer) { p.Line("%s", j.ID) })
}

func newSink(c *cobra.Command, file, format string) (export.SinkCloser, error) {
	switch {
	case format == "raw" && file == "-":
		return export.NewPipe(c.OutOrStdout()), nil
	case format == "raw":
		s, err := export.NewFile(file)
		return s, existsError(err)
	case format == "qcow2" && file == "-":
		return nil, fmt.Errorf("%w: qcow2 cannot be written to a pipe", exit.ErrUsage)
	case format == "qcow2":
		s, err := export.NewQCOW2(c.Context(), file)
		if errors.Is(err, export.ErrNoTool) {
			return nil, api.Advise(err, "install it, or export raw and convert the image where it is installed")
		}
		return s, existsError(err)
	}

	return nil, fmt.Errorf("%w: format %q is neither raw nor qcow2", exit.ErrUsage, format)
}

// salvagePoint is like exportPoint, but continues after lost blocks. It then lists them in its
// error.
func salvagePoint(c *cobra.Command, d *client.Client, what string, to export.Sink, b *output.Bar) error {
	at, err := lookup.Read(c, d, what)
	if err != nil {
		return err
	}

	lost, err := export.SalvagePoint(c.Context(), d, at.Group, at.Point, at.Volume, to, b.Report)
	if err != nil || len(lost) == 0 {
		return err
	}

	var list []byte
	for _, r := range lost {
		list = fmt.Appendf(list, "\n  %d bytes at %d", r.Len, r.Off)
	}

	return fmt.Errorf("%w: the image was written, but has zeroes in place of these lost ranges:%s", api.ErrDiffers, list)
}

// existsError adds advice to the error for a file that already exists.
func existsError(err error) error {
	if errors.Is(err, os.ErrExist) {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "give another name, or remove the file first")
	}
	return err
}

// exportPoint copies VOLUME@POINT to a sink. The daemon pins the point during the copy.
func exportPoint(c *cobra.Command, d *client.Client, what string, to export.Sink, b *output.Bar) error {
	at, err := lookup.Read(c, d, what)
	if err != nil {
		return err
	}
	return export.Point(c.Context(), d, at.Group, at.Point, at.Volume, to, b.Report)
}
