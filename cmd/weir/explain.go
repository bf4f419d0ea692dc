package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func explainCommand() *cobra.Command {
	r := &remote{}
	var part, file string
	var top int
	ranged, topped := rangeExplained(r, &part, &file), explainingTop(r, &top)
	c := &cobra.Command{
		Use: "explain VOLUME[@POINT]", Short: "Say what a range of a volume is, and how its changes were classified and sent", Args: cobra.ExactArgs(1),
		Long: "Says which parts of which file system lie in the range, which blocks the newest point, or the one given by name or\n" +
			"end, changed there and of what class they are, and what the latest epochs cost.",
		RunE: func(c *cobra.Command, args []string) error {
			if c.Flags().Changed("top") {
				return topped(c, args)
			}
			return ranged(c, args)
		},
	}
	r.flags(c)
	c.Flags().StringVar(&part, "range", "", "bytes to look at, as `OFF+LEN`, for example 1G+64K (default: the whole volume)")
	c.Flags().StringVar(&file, "file", "", "`PATH` of a file on the volume to look at instead")
	c.Flags().IntVar(&top, "top", 0, "instead list the `N` files that cost the most bytes on the wire since the gateway's start")
	c.MarkFlagsMutuallyExclusive("range", "file", "top")
	return c
}

// rangeExplained runs explain for a range or a file.
func rangeExplained(r *remote, part, file *string) func(*cobra.Command, []string) error {
	return calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.Explanation, error) {
		volume, err := volumeID(c.Context(), d, args[0])
		if err != nil {
			return api.Explanation{}, err
		}
		if *file != "" {
			return explainFile(c.Context(), d, volume, *file)
		}
		off, n, err := parseRange(*part)
		if err != nil {
			return api.Explanation{}, err
		}
		return d.Explain(c.Context(), volume, off, n)
	}, showExplanation)
}

// parseRange reads OFF+LEN; nothing is everything.
func parseRange(s string) (off, n int64, err error) {
	if s == "" {
		return 0, 0, nil
	}
	first, length, ok := strings.Cut(s, "+")
	if !ok {
		return 0, 0, fmt.Errorf("%w: range %q is not OFF+LEN", errUsage, s)
	}
	if off, err = parseSize(first); err != nil {
		return 0, 0, err
	}
	if n, err = parseSize(length); err == nil && n == 0 {
		err = fmt.Errorf("%w: range %q is empty", errUsage, s)
	}
	return off, n, err
}

func showExplanation(p *printer, e api.Explanation) {
	p.line("volume %s, %s at %d", e.Volume, size(e.Range.Len), e.Range.Off)
	for _, n := range e.Notes {
		p.line("  %s", n)
	}
	if len(e.Parts) > 0 {
		p.line("")
		p.row("FROM", "BYTES", "WHAT", "FILE")
		for _, x := range e.Parts {
			p.row(x.Range.Off, x.Range.Len, x.Region, orDash(x.Path))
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
		p.line("\nepoch that ends at %d%s: hosts wrote %s, packs %s", x.Point.End, name, size(x.HostBytes), size(x.WireBytes))
		if len(x.Chunks) > 0 {
			showChunks(p, x.Chunks)
		}
	}
	if len(e.Chunks) > 0 {
		p.line("\nsince the start:")
		showChunks(p, e.Chunks)
	}
}

func showChanges(p *printer, c *api.ExplainChanges) {
	const shown = 40
	p.line("\npoint that ends at %d changed:", c.Point.End)
	switch {
	case !c.Complete && c.Since != nil:
		p.line("  the point before is not kept: everything since the one that ends at %d is listed", c.Since.End)
	case !c.Complete:
		p.line("  no earlier point is kept: everything that the volume has is listed")
	}
	if len(c.Totals) == 0 {
		p.line("  nothing in the range")
		return
	}
	p.row("CLASS", "CHUNKS", "CONTENT")
	for _, t := range c.Totals {
		p.row(t.Class, t.Chunks, usize(t.Bytes))
	}
	p.line("")
	p.row("FROM", "BYTES", "CLASS", "")
	for _, x := range c.Chunks[:min(shown, len(c.Chunks))] {
		zero := ""
		if x.Zero {
			zero = "zeroes"
		}
		p.row(x.Offset, x.Length, x.Class, zero)
	}
	if more := uint64(max(len(c.Chunks)-shown, 0)) + c.Omitted; more > 0 {
		p.line("  and %d more; --range narrows it, --json lists up to %d", more, len(c.Chunks))
	}
}
