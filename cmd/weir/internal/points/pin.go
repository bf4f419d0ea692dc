package points

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// PinCommand shows and releases what keeps points.
func PinCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{Use: "pin", Short: "What keeps points from being deleted: list, release",
		Long: "Clones pin their points, also while their folder is not mounted, and so does work that reads points. A pin of a clone\n" +
			"whose folder is lost is released by hand."}
	r.AddFlags(c)
	c.AddCommand(
		&cobra.Command{Use: "list", Short: "List pins with what each is for", Args: cobra.NoArgs,
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Pin, error) {
				return d.Pins(c.Context())
			}, showPins)},
		&cobra.Command{Use: "release PIN...", Short: "Release pins; retention may delete their points", Args: cobra.MinimumNArgs(1),
			RunE: func(c *cobra.Command, args []string) error {
				return r.Do(func(d *client.Client) error {
					for _, id := range args {
						if err := d.ReleasePin(c.Context(), id); err != nil {
							return err
						}
					}
					return nil
				})
			}},
	)
	return c
}

func showPins(p *output.Printer, list []api.Pin) {
	if len(list) == 0 {
		p.Line("nothing pins a point")
		return
	}
	p.Row("PIN", "GROUP", "POINT", "OWNER", "FOR")
	for _, x := range list {
		p.Row(x.ID, x.Group, fmt.Sprint(x.Point.End), x.Owner, x.Note)
	}
}
