package volumes

import (
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// writesCommand shows or chooses when writes are answered.
func writesCommand(r *cli.Remote) *cobra.Command {
	return &cobra.Command{
		Use: "writes VOLUME [stable|cached]", Short: "Show or choose when a write is answered: safe or fast", Args: cobra.RangeArgs(1, 2),
		Long: "stable: a write is on the gateway's stable storage before it is answered, so that hosts which go on while the gateway\n" +
			"loses its power miss nothing. cached: it is answered from memory, which is faster; a loss of power takes what no flush\n" +
			"has covered, and a host that went on does not notice. Never choose cached for ESXi, which does not flush.\n" +
			"The choice applies at once and over restarts; --writes of the daemon is what volumes without one have.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.Writes, error) {
			if len(args) == 1 {
				return d.Writes(c.Context(), args[0])
			}
			return d.SetWrites(c.Context(), args[0], api.Writes{Writes: args[1]})
		}, func(p *output.Printer, v api.Writes) { p.Line("%s", v.Writes) }),
	}
}

func writesText(w string) string {
	if w == api.WritesCached {
		return "cached: answered from memory, before they are on stable storage"
	}
	return "stable: on stable storage before they are answered"
}
