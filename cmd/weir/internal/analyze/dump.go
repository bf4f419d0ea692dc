package analyze

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/lab"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// DumpCommand returns weir dump.
func DumpCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "dump",
		Short: "Print the content of a write log, a pack or an epoch",
		Example: "  weir dump epoch web@noon\n" +
			"  weir dump log /srv/weir/groups/main\n" +
			"  weir dump pack FILE",
		Hidden: true, // for developers
	}
	for _, k := range lab.DumpKinds {
		c.AddCommand(&cobra.Command{
			Use:     k.Name + " PATH",
			Short:   k.About,
			Example: "  " + shell.Join("weir", "dump", k.Name, k.SamplePath),
			Args:    cobra.ExactArgs(1),
			RunE:    func(c *cobra.Command, args []string) error { return k.Dump(c.OutOrStdout(), args[0]) },
		})
	}
	c.AddCommand(dumpEpoch())
	return c
}

// dumpEpoch returns weir dump epoch. Unlike the other dumps it asks a daemon, because an epoch's
// changes are stored with its recovery point.
func dumpEpoch() *cobra.Command {
	r := &cli.Remote{}
	return cli.WithRemoteFlags(r, &cobra.Command{
		Use:         "epoch VOLUME@POINT",
		Short:       "Show the changes of a point's epoch to each volume of the group, by class",
		Args:        cobra.ExactArgs(1),
		Example:     "  weir dump epoch web@noon",
		Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Snapshot, error) {
			at, err := lookup.Read(c, d, args[0])
			if err != nil {
				return api.Snapshot{}, err
			}
			return d.Snapshot(c.Context(), at.Group, at.Point)
		}, showEpoch),
	})
}

func showEpoch(p *output.Printer, s api.Snapshot) {
	p.Row("point", fmt.Sprintf("%d %s", s.Point.End, s.Name))
	p.Row("timeline", s.Point.Timeline)
	p.Row("commit", s.Point.Digest)
	p.Row("time", output.Time(s.Time))
	p.Row("packs", output.USize(s.PackBytes))
	p.Row("verified", s.Verified)

	for _, v := range s.Volumes {
		p.Line("\nvolume %s, %s, state hash %s", v.Name, output.Size(v.Size), v.State)
		if len(v.Chunks) == 0 {
			p.Line("  nothing changed")
			continue
		}
		render.Chunks(p, v.Chunks)
	}
}
