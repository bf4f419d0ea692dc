package points

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/attach"
	"github.com/weirstor/weir/appliance/transfer/filetree"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// getFlags holds the flags of weir snapshot get.
type getFlags struct {
	remote                       *cli.Remote
	out                          string
	tar, preserve, ignoreJournal bool
}

// restored is the result of weir snapshot get.
type restored struct {
	Out      string   `json:"out"`
	Files    int      `json:"files"`
	Bytes    int64    `json:"bytes"`
	Skipped  []string `json:"skipped,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
}

func getFileCommand(r *cli.Remote) *cobra.Command {
	g := &getFlags{remote: r}
	c := &cobra.Command{
		Use:               "get VOLUME@POINT PATH",
		ValidArgsFunction: cli.Complete(cli.PointNames, cli.FreeText),
		Short:             "Restore a file, a directory or a logical volume from a point",
		Long: "Restores a file or a directory tree to --out, which must not exist yet. The files belong to you, and only you can read them.\n" +
			"With --preserve they get their original owners, modes, times, ACLs and extended attributes; owners and devices need root.\n" +
			"From NTFS, only the times are preserved. A tar archive always has all metadata.\n\n" +
			"If PATH names an LVM logical volume as GROUP/VOLUME, such as the disk of one VM on a datastore, the result is a sparse raw image.\n\n" +
			"Files that are encrypted, compressed or damaged are skipped and listed, and the exit code is then 1. Mount a clone of the\n" +
			"point to get them.\n\n" + lookup.PointHelp,
		Example: "  weir snapshot get web@monday /etc/nginx --preserve\n  weir snapshot get web@14:00 /etc/motd --out -\n" +
			"  weir snapshot get web@monday /var/www --tar --out www.tar\n  weir snapshot get store@monday san/vm-101-disk-0 --out vm-101.raw",
		Args:        cobra.ExactArgs(2),
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			return r.Do(func(d *client.Client) error { return g.run(c, d, args) })
		},
	}

	f := c.Flags()
	f.StringVarP(&g.out, "out", "o", "", "`FILE|DIR` to create, or - for the standard output (default: the same name in the current directory)")
	f.BoolVar(&g.tar, "tar", false, "write a tar archive")
	f.BoolVarP(&g.preserve, "preserve", "p", false, "also restore owners, modes, times, devices and extended attributes")
	f.BoolVar(&g.ignoreJournal, "ignore-journal", false, "read even if the file system's journal cannot be replayed; recently changed files may be wrong")
	return c
}

func (g *getFlags) run(c *cobra.Command, d *client.Client, args []string) error {
	at, err := lookup.Read(c, d, args[0])
	if err != nil {
		return err
	}

	out := cmp.Or(g.out, g.defaultOut(at.Volume, args[1]))
	if _, err := os.Lstat(out); err == nil && out != "-" {
		return api.Advise(&os.PathError{
			Op:   "create",
			Path: out,
			Err:  os.ErrExist,
		}, "give --out a name that does not exist yet")
	}

	b := output.NewBar(c.ErrOrStderr(), g.remote.JSON)
	defer b.Close()

	what := "copying " + output.Escape(path.Base(args[1]), "")
	if out == "-" && !g.tar {
		content, size, err := client.Open(c.Context(), d, calls.ReadPointFile,
			calls.ReadPointFileIn{
				Group:         at.Group,
				Point:         at.Point,
				Volume:        at.Volume,
				Path:          args[1],
				IgnoreJournal: g.ignoreJournal,
			})
		if err != nil {
			return err
		}

		_, err = io.Copy(c.OutOrStdout(), b.Reader(what, max(size, 0), content))
		return errors.Join(err, content.Close())
	}

	archive, _, err := client.Open(c.Context(), d, calls.ReadPointArchive,
		calls.ReadPointArchiveIn{
			Group:         at.Group,
			Point:         at.Point,
			Volume:        at.Volume,
			Path:          args[1],
			IgnoreJournal: g.ignoreJournal,
		})
	if err != nil {
		return err
	}

	result, err := g.save(c, b.Reader(what, 0, archive), out)
	b.Close()
	if err = errors.Join(err, archive.Close()); err != nil {
		return g.incomplete(out, err)
	}
	return g.report(c, args[0], out, result)
}

// defaultOut derives a name in the current directory from the command line, and never from the
// guest's data.
func (g *getFlags) defaultOut(volume, file string) string {
	name := path.Base(api.UnescapePath(file))
	if name == "/" || name == "." || name == ".." || strings.HasSuffix(file, ":/") {
		name = volume
	}
	if g.tar {
		name += ".tar"
	}
	if name == "-" {
		return "./-"
	}
	return name
}

func (g *getFlags) save(c *cobra.Command, archive io.Reader, out string) (filetree.Result, error) {
	switch {
	case !g.tar:
		return filetree.Extract(filetree.NewReader(archive), out, g.preserve)
	case out == "-":
		return filetree.Copy(c.OutOrStdout(), archive)
	}

	f, err := os.OpenFile(out, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return filetree.Result{}, err
	}

	result, err := filetree.Copy(f, archive)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		err = errors.Join(err, os.Remove(out))
	}
	return result, err
}

// incomplete explains what a failed restore has left behind.
func (g *getFlags) incomplete(out string, err error) error {
	if errors.Is(err, filetree.ErrNeedsPreserve) {
		return fmt.Errorf("%w: %w", exit.ErrUsage, err)
	}
	if errors.Is(err, io.ErrUnexpectedEOF) {
		err = fmt.Errorf("the daemon ended the transfer early, and its log says why: %w", err)
	}
	if info, statErr := os.Lstat(out); statErr == nil && info.IsDir() && out != "-" {
		return api.Advise(fmt.Errorf("%q is incomplete: %w", out, err), "the files in it are complete; remove it before you try again")
	}
	return err
}

// report prints the result, and returns an error if files are missing.
func (g *getFlags) report(c *cobra.Command, point, out string, result filetree.Result) (err error) {
	if g.remote.JSON && out != "-" {
		err = output.Print(c, true, restored{api.EscapePath(out), result.Files, result.Bytes, result.Skipped, result.Warnings}, nil)
	} else {
		err = output.Text(c.ErrOrStderr(), func(p *output.Printer) { showRestored(p, out, result) })
	}
	if err == nil && len(result.Skipped) > 0 {
		err = api.Advise(fmt.Errorf("some files were skipped; %d were restored", result.Files), "%s", attach.MountClone(point))
	}
	return err
}

func showRestored(p *output.Printer, out string, result filetree.Result) {
	for _, line := range result.Skipped {
		p.Line("skipped %s", line)
	}
	for _, line := range result.Warnings {
		p.Line("warning: %s", line)
	}
	if result.Files > 1 && out != "-" {
		p.Line("wrote %d files and directories, %s, to %s", result.Files, output.Size(result.Bytes), api.EscapePath(out))
	}
}
