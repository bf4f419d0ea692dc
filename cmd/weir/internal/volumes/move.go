package volumes

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// moveCommand is weir volume move.
func moveCommand(r *cli.Remote) *cobra.Command {
	var in calls.ToVolume[api.VolumeMove]
	c := cli.FromCall(r, calls.MoveVolume, &in, showMoved, &cobra.Command{
		Use: "move", Short: "Move a volume to another group while hosts use it",
		Long: "The volume is copied within the data folder, which needs room for that, while its group goes on making points. Its identity,\n" +
			"access rules and standby disks stay. Its earlier points stay with the old group, and VOLUME@NAME finds them.\n\n" +
			"A move that is interrupted while it copies is undone; a later one finishes by itself.",
		Example: "  weir volume move web --group shop",
		PreRunE: func(*cobra.Command, []string) error {
			if in.Body.Group == "" {
				return fmt.Errorf("%w: say where to, with --group GROUP", exit.ErrUsage)
			}
			return nil
		}})
	c.Flags().StringVar(&in.Body.Group, "group", "", "the `GROUP` that it moves to")
	c.Flags().BoolVar(&in.Body.CopyImage, "copy-image", false, "for an adopted image: copy it into the data folder, and stop writing to it")
	return c
}

func showMoved(p *output.Printer, m api.VolumeMoved) {
	if m.From == "" {
		p.Line("%s is in group %s", m.Volume.Name, m.Volume.Group)
	} else {
		p.Line("moved %s from group %s to %s: %s copied, writes waited %.0f ms", m.Volume.Name, m.From, m.Volume.Group, output.Size(m.Copied), m.Held*1000)
	}
	for _, d := range m.Disks {
		p.Line("  standby disk %s has followed", d.Place)
	}
	for _, w := range m.Warnings {
		p.Line("note: %s", w)
	}
}
