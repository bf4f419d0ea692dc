package groups

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// groupStandby sets which volumes of a group must have a standby disk.
func groupStandby(r *cli.Remote) *cobra.Command {
	var except []string
	c := &cobra.Command{
		Use:   "standby auto|required|none [GROUP]",
		Short: "Set whether a group's volumes must have standby disks",
		Args:  cobra.RangeArgs(1, 2),
		Long: "A volume that lacks a required standby disk makes the status degraded on both sites. Run this on the gateway.\n\n" +
			"  auto      required if the group has had a standby disk, or any group of the gateway has one (the default)\n" +
			"  required  always required\n" +
			"  none      recovery points are enough; after a cutover, the group needs no protection from Weir\n\n" +
			"The exceptions stay until --except names others. A failover continues without the excepted volumes.",
		Example:     "  weir group standby none scratch\n  weir group standby required shop --except swap",
		Annotations: cli.Properties{Target: cli.TheGateway}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Group, error) {
			if !c.Flags().Changed("except") {
				g, err := readGroup(c, d, args[1:])
				if err != nil {
					return g, err
				}
				except = g.Standby.Except
			}

			except = slices.DeleteFunc(except, func(volume string) bool { return volume == "" })
			return changeGroup(c, d, args[1:], api.GroupChange{Standby: &api.StandbyPolicy{Mode: args[0], Except: except}})
		}, showStandby),
	}

	c.Flags().StringArrayVar(&except, "except", nil, "`VOLUME` needs no standby disk; may be repeated; \"\" for no exception")
	return c
}

func showStandby(p *output.Printer, g api.Group) {
	text := "standby disks are not required"
	if g.Recovery.StandbyRequired {
		text = "standby disks are required"
	}
	if len(g.Standby.Except) > 0 {
		text += ", except for " + strings.Join(g.Standby.Except, ", ")
	}
	p.Line("group %s: %s (%s)", p.Group(g.Name), text, g.Standby.Mode)
}
