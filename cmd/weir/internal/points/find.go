package points

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/pointtime"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func findFileCommand(r *cli.Remote) *cobra.Command {
	var before string
	c := &cobra.Command{
		Use:   "find VOLUME PATH",
		Short: "List the versions of a file, and find the second before it was deleted or changed",
		Long: "Lists the versions of a file or directory in the stored points. It then searches the journal for the last second before the\n" +
			"last deletion, truncation or change, and prints the command that gets that version. Changes in quick succession count as\n" +
			"one. If no stored point has the path, it reads the whole journal, which can take hours. Ctrl-C cancels the search.\n\n" +
			"PATH is as in weir snapshot ls, or as the host shows it. The name of a protected machine stands for its boot disk, with the\n" +
			"disks that it mounts.",
		Example:     "  weir snapshot find web /etc/nginx/nginx.conf",
		Args:        cobra.ExactArgs(2),
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.FileSearch, error) {
			in, err := searchInput(c.Context(), d, args[0], args[1], before)
			if err != nil {
				return api.FileSearch{}, err
			}

			bar := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer bar.Close()

			result, err := client.Follow(c.Context(), d, calls.FindFile, in, bar.Report)
			result.SetCommands(args[0])
			return result, err
		}, showFileSearch),
	}

	c.Flags().StringVar(&before, "before", "", "find the version before the one that the file had at this `TIME`")
	return c
}

func searchInput(ctx context.Context, d *client.Client, name, path, before string) (in calls.FindFileIn, err error) {
	if name == "" || path == "" || strings.Contains(name, "@") {
		return in, fmt.Errorf("%w: give a volume or machine without @POINT, and a path", exit.ErrUsage)
	}

	if before != "" {
		status, err := d.Status(ctx)
		if err != nil {
			return in, err
		}
		if in.Before, err = lookup.Time(status, before); err != nil {
			return in, api.Advise(fmt.Errorf("%w: --before: %w", exit.ErrUsage, err), "write it like %s", pointtime.Forms)
		}
	}

	disk, _ := lookup.BootDisk(ctx, d, name)
	in.Path = path
	_, in.Volume = lookup.SplitVolume(disk)
	in.Group, err = lookup.GroupOfVolume(ctx, d, disk, "")
	return in, err
}

func showFileSearch(p *output.Printer, s api.FileSearch) {
	p.Row("FROM", "UNTIL", "POINT", "TYPE", "SIZE", "CHANGED")
	for _, v := range s.Versions {
		point := fmt.Sprint(v.Point.End)
		if v.Former != nil {
			point += " of group " + v.Former.Name
		}

		if v.File == nil {
			p.Row(output.Time(v.From), output.Time(v.Until), point, "absent", "-", "-")
			continue
		}
		p.Row(output.Time(v.From), output.Time(v.Until), point, v.File.Type, output.Size(v.File.Size), output.Time(v.File.Modified))
	}

	p.Line("")
	for _, note := range s.Notes {
		p.Line("%s", note)
	}

	path := output.Escape(s.Path, "")
	found := s.Found
	if found == nil {
		p.Line("The search has found no earlier version of %s.", path)
		return
	}

	p.Line("%s was %s after %s, and by %s.", path, found.Change, pointtime.Zoned(found.Time), pointtime.Zoned(found.By))
	if latest := s.Latest; latest != nil {
		p.Line("More changes followed, until it was %s by %s. To get the version before that last step, run:",
			latest.Change, pointtime.Zoned(latest.By))
		p.Line("  %s", latest.Command)
	}

	p.Line("To search further back, run:")
	p.Line("  %s", found.Earlier)
	p.Line("To get the version of %s, run:", pointtime.Zoned(found.Time))
	p.Line("  %s", found.Command)
}
