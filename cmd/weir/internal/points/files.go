package points

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func listFilesCommand(r *cli.Remote) *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use: "ls VOLUME@POINT [PATH]", ValidArgsFunction: cli.Complete(cli.PointNames, cli.FreeText), Short: "List a directory of a volume as it was at a point",
		Long: "Reads ext4, XFS and NTFS without mounting them. Paths are those of the machine itself: of several file systems\n" +
			"the one is / whose table of mounts says so, and has the others in it. What that does not name begins with its place: \"partition 2:/etc\".",
		Args: cobra.RangeArgs(1, 2),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.PointFiles, error) {
			at, err := lookup.PointToRead(c.Context(), d, args[0])
			if err != nil {
				return api.PointFiles{}, err
			}
			dir := "/"
			if len(args) == 2 {
				dir = args[1]
			}
			return d.PointFiles(c.Context(), at.Group, at.Point, at.Volume, dir, limit)
		}, showPointFiles),
	}
	c.Flags().IntVar(&limit, "limit", 1000, "entries to list")
	return c
}

func showPointFiles(p *output.Printer, d api.PointFiles) {
	for _, n := range d.Notes {
		p.Line("%s", n)
	}
	if d.FileSystem == "" {
		return
	}
	p.Row("TYPE", "SIZE", "CHANGED", "NAME")
	for _, f := range d.Items {
		p.Row(f.Type, output.Size(f.Size), output.Time(f.Modified), f.Name)
	}
	if d.Omitted > 0 {
		p.Line("%d more entries: give a larger --limit", d.Omitted)
	}
	if !d.Complete {
		p.Line("the list may lack files: the file system is damaged, or has more files or a longer journal than are looked at")
	}
}

func getFileCommand(r *cli.Remote) *cobra.Command {
	out := ""
	c := &cobra.Command{
		Use: "get VOLUME@POINT PATH", ValidArgsFunction: cli.Complete(cli.PointNames, cli.FreeText), Short: "Copy a file out of a point",
		Long: "Writes the file as it was at the point to --out, which must not be there yet; to the standard output with --out -.\n" +
			"A file that is encrypted, compressed or damaged is refused: mount a clone of the point to reach it.",
		Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			return r.Do(func(d *client.Client) error {
				at, err := lookup.PointToRead(c.Context(), d, args[0])
				if err != nil {
					return err
				}
				content, size, err := d.PointFile(c.Context(), at.Group, at.Point, at.Volume, args[1])
				if err != nil {
					return err
				}
				defer func() { _ = content.Close() }()
				if out == "" {
					out = path.Base(args[1])
				}
				b := output.NewBar(c.ErrOrStderr(), r.JSON)
				defer b.Close()
				return saveFile(c.OutOrStdout(), out, b.Reader("copying "+path.Base(args[1]), max(size, 0), content))
			})
		},
	}
	c.Flags().StringVarP(&out, "out", "o", "", "file to write; the name of the file in the current folder when absent")
	return c
}

// saveFile writes content to a new file, or to stdout for "-". It removes an incomplete file.
func saveFile(stdout io.Writer, name string, content io.Reader) error {
	if name == "-" {
		_, err := io.Copy(stdout, content)
		return err
	}
	f, err := os.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	n, err := io.Copy(f, content)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("%s: cut off after %d bytes: %w", name, n, err), os.Remove(name))
	}
	return nil
}

func diffCommand(r *cli.Remote) *cobra.Command {
	var limit int
	c := &cobra.Command{
		Use: "diff VOLUME@POINT VOLUME[@POINT]", Short: "Files that were created, changed, renamed or deleted between two points",
		Long: "Compares a volume at two points, or at a point and now, and names the files, for ext4, XFS and NTFS. For\n" +
			"NTFS what has not left the file system's own log yet is not seen.",
		Args: cobra.ExactArgs(2),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.SnapshotDiff, error) {
			volume, from, _ := strings.Cut(args[0], "@")
			other, to, _ := strings.Cut(args[1], "@")
			if volume == "" || from == "" || other != volume {
				return api.SnapshotDiff{}, fmt.Errorf("%w: want VOLUME@POINT and the same VOLUME, with or without @POINT", exit.ErrUsage)
			}
			volume, err := lookup.VolumeID(c.Context(), d, volume)
			if err != nil {
				return api.SnapshotDiff{}, err
			}
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer b.Close()
			return d.Diff(c.Context(), volume, from, to, limit, b.Report)
		}, showDiff),
	}
	c.Flags().IntVar(&limit, "limit", 1000, "files to list")
	return c
}

func showDiff(p *output.Printer, d api.SnapshotDiff) {
	p.Line("%s: %s changed between points %d and %d", d.Volume, output.Size(d.Changed), d.From.End, d.To.End)
	for _, c := range d.Classes {
		p.Row("  "+c.Class, output.Size(c.Bytes))
	}
	for _, e := range d.Elsewhere {
		p.Row("  in "+e.Region, output.Size(e.Bytes))
	}
	if d.FileSystem == "" {
		p.Line("no file system is known on the volume, so no files can be named")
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
		p.Line("the list is not complete: the file system is damaged, or has more files or a longer journal than are looked at")
	}
}
