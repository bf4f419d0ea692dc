package points

import (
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
	return &cobra.Command{
		Use:   "find VOLUME PATH",
		Short: "List the versions of a file, and find the second before it was deleted or changed",
		Long: "Lists the versions of a file or directory in the stored points. It then searches the journal for the last second before the\n" +
			"last deletion, truncation or change, and prints the command that gets that version. A change that was undone between two\n" +
			"stored points is not seen. Ctrl-C cancels the search.\n\n" +
			"PATH is as in weir snapshot ls. The name of a protected machine stands for its boot disk, with the disks that it mounts.",
		Example:     "  weir snapshot find web /etc/nginx/nginx.conf",
		Args:        cobra.ExactArgs(2),
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.FileSearch, error) {
			bar := output.NewBar(c.ErrOrStderr(), r.JSON)
			defer bar.Close()
			return findFile(c, d, args[0], args[1], bar)
		}, showFileSearch),
	}
}

func findFile(c *cobra.Command, d *client.Client, name, path string, bar *output.Bar) (api.FileSearch, error) {
	if name == "" || path == "" || strings.Contains(name, "@") {
		return api.FileSearch{}, fmt.Errorf("%w: give a volume or machine without @POINT, and a path", exit.ErrUsage)
	}

	disk, _ := lookup.BootDisk(c.Context(), d, name)
	group, err := lookup.GroupOfVolume(c.Context(), d, disk, "")
	if err != nil {
		return api.FileSearch{}, err
	}

	_, volume := lookup.SplitVolume(disk)
	result, err := client.Follow(c.Context(), d, calls.FindFile, calls.FindFileIn{Group: group, Volume: volume, Path: path}, bar.Report)
	if result.Found != nil {
		result.Found.Command = result.Found.GetCommand(name)
	}
	return result, err
}

func showFileSearch(p *output.Printer, s api.FileSearch) {
	p.Row("FROM", "UNTIL", "POINT", "TYPE", "SIZE", "CHANGED")
	for _, v := range s.Versions {
		if v.File == nil {
			p.Row(output.Time(v.From), output.Time(v.Until), v.Point.End, "absent", "-", "-")
			continue
		}
		p.Row(output.Time(v.From), output.Time(v.Until), v.Point.End, v.File.Type, output.Size(v.File.Size), output.Time(v.File.Modified))
	}

	p.Line("")
	for _, note := range s.Notes {
		p.Line("%s", note)
	}

	path := output.Escape(s.Path, "")
	found := s.Found
	if found == nil {
		p.Line("%s has not been deleted, truncated or changed since it first appeared in a stored point.", path)
		return
	}

	p.Line("%s was %s after %s, and by %s.", path, found.Change, pointtime.Zoned(found.Time), pointtime.Zoned(found.By))
	p.Line("To get the version before that, run:")
	p.Line("  %s", found.Command)
}
