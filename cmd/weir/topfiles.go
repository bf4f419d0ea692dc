package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// explainingTop runs explain with --top: which files of a volume cost the most bytes on the wire.
func explainingTop(r *remote, limit *int) func(*cobra.Command, []string) error {
	return calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.TopFiles, error) {
		switch {
		case *limit <= 0:
			return api.TopFiles{}, fmt.Errorf("%w: --top is the number of files to list, at least 1", errUsage)
		case strings.Contains(args[0], "@"):
			return api.TopFiles{}, fmt.Errorf("%w: --top counts since the gateway's start: name a volume, not a point", errUsage)
		}
		return d.TopFiles(c.Context(), args[0], *limit)
	}, showTopFiles)
}

func showTopFiles(p *printer, t api.TopFiles) {
	p.line("volume %s, since %s: %s changed, %s on the wire", t.Volume, t.Since.Local().Format("2006-01-02 15:04:05"), size(t.Changed), size(t.Wire))
	for _, n := range t.Notes {
		p.line("  %s", n)
	}
	p.line("")
	p.row("WIRE", "CHANGED", "CLASSES", "INODE", "FILE")
	for _, f := range t.Files {
		p.row(size(f.Wire), size(f.Changed), classMix(f.Classes), f.Inode, f.Path)
	}
	for _, r := range t.Elsewhere {
		p.row(size(r.Wire), size(r.Changed), classMix(r.Classes), "-", "("+r.Region+")")
	}
	if t.Omitted > 0 {
		p.row("", "", "", "", fmt.Sprintf("and %d files more", t.Omitted))
	}
	if t.Forgotten > 0 {
		p.row(size(t.Forgotten), "", "", "-", "(cheap ranges that are no longer told apart)")
	}
}

// classMix tells changed bytes by class in short.
func classMix(list []api.ClassBytes) string {
	var out []string
	for _, c := range list {
		out = append(out, fmt.Sprintf("%s %s", c.Class, size(c.Bytes)))
	}
	return strings.Join(out, ", ")
}
