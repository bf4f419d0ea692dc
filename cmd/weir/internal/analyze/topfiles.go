package analyze

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// explainingTop runs explain with --top: which files of a volume cost the most bytes on the wire.
func explainingTop(r *cli.Remote, limit *int) func(*cobra.Command, []string) error {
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
		p.Row(output.Size(t.Forgotten), "", "", "-", "(cheap ranges that are no longer told apart)")
	}
}

// classMix tells changed bytes by class in short.
func classMix(list []api.ClassBytes) string {
	var out []string
	for _, c := range list {
		out = append(out, fmt.Sprintf("%s %s", c.Class, output.Size(c.Bytes)))
	}
	return strings.Join(out, ", ")
}
