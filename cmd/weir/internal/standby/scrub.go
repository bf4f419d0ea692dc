package standby

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func ScrubCommand() *cobra.Command {
	r := &cli.Remote{}
	var rate string
	c := &cobra.Command{
		Use: "scrub", Short: "Read everything that the provider nodes store, and name what is damaged", Args: cobra.NoArgs,
		Long: "Has every provider node read all of its packs and its index. What is damaged is repaired from another replica,\n" +
			"or else from the gateway's own content of the volume; what neither has is named by volume, range and points. Exit code 6 when something is damaged or a node was not read.",
		RunE: func(c *cobra.Command, _ []string) error {
			var limit int64
			if rate != "" {
				var err error
				if limit, err = cli.ParseSize(rate); err != nil {
					return err
				}
			}
			b := output.NewBar(c.ErrOrStderr(), r.JSON)
			var v api.ScrubResult
			err := r.Do(func(d *client.Client) (err error) {
				defer b.Close()
				v, err = d.Scrub(c.Context(), limit, b.Report)
				return err
			})
			if err != nil {
				return err
			}
			err = r.Print(c, v, func(p *output.Printer) { showScrub(p, v) })
			if !v.Sound {
				err = errors.Join(err, fmt.Errorf("%w: see above", api.ErrDiffers))
			}
			return err
		},
	}
	r.AddFlags(c)
	c.Flags().StringVar(&rate, "rate", "", "read at most so much a second on each node, for example `50M` (default: no limit)")
	return c
}

func showScrub(p *output.Printer, r api.ScrubResult) {
	for _, n := range r.Nodes {
		verdict := "sound"
		switch {
		case n.Error != "":
			verdict = "NOT READ"
		case len(n.Damages) > 0:
			verdict = "DAMAGED"
		}
		p.Row("node "+n.Node, fmt.Sprintf("%d packs", n.Packs), output.USize(n.Bytes), verdict)
		if n.Repaired > 0 {
			p.Line("  %s were damaged and are repaired from another replica", output.USize(n.Repaired))
		}
		if n.Mended > 0 {
			p.Line("  %s were damaged and are stored anew from the gateway's own content", output.USize(n.Mended))
		}
		if n.Error != "" {
			p.Line("  %s", n.Error)
		}
		for _, d := range n.Damages {
			p.Line("  volume %s: %d bytes at %d, at %d points that end at %v: %s", d.Volume, d.Range.Len, d.Range.Off, len(d.Points), d.Points, d.Error)
		}
		if n.Omitted > 0 {
			p.Line("  and %d more", n.Omitted)
		}
	}
}
