package daemon

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// indexCommand looks after the snapshot index of a provider.
func indexCommand() *cobra.Command {
	c := &cobra.Command{Use: "index", Short: "Snapshot index of a provider: rebuild"}
	c.AddCommand(indexRebuild())
	return c
}

func indexRebuild() *cobra.Command {
	var node stoppedNode
	var asJSON bool
	c := &cobra.Command{Use: "rebuild --data DIR", Short: "Make the snapshot index anew from the store packs", Args: cobra.NoArgs,
		Long: "The index says where in a node's store packs the content of each point is. A node whose index is lost or damaged does not start,\n" +
			"and says so. This reads all store packs once, or what the bucket tells of them if there is one, and makes the index anew; each\n" +
			"point is compared with the state hash of its commit. The rest of a cluster goes on meanwhile.\n\n" +
			"When a daemon runs on the folder, it starts anew and does the work first, and weir events tells how it went: a weir up serves no\n" +
			"volumes until then. Otherwise it is done here. Cut off at any moment, the old index or the new one is there.\n\n" +
			"In DIR/provider/replica it leaves index.before, the old index: remove it once the node has started. Points that do not come out\n" +
			"right are left out and named: most of them were deleted, and their packs are not all gone. The packs as they were are then kept in\n" +
			"store.before: remove it when no point is missed. Another rebuild refuses to begin beside it.",
		Example: "  weir provider index rebuild --data /var/lib/weir\n" +
			"  weir provider index rebuild --data /var/lib/weir/provider --config /etc/weir/provider.yaml   # with a bucket, or encrypted",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := node.config()
			if err != nil {
				return err
			}
			if asked, err := rebuildRunning(c.Context(), cfg.Data); asked || err != nil {
				if err == nil {
					_, err = fmt.Fprintln(c.OutOrStdout(), "the daemon starts anew and makes the index anew first; weir events tells how it went")
				}
				return err
			}
			defer cli.ActAsDaemonUser(cfg.Data)()
			b := output.NewBar(c.ErrOrStderr(), asJSON)
			r, err := appliance.RebuildIndex(c.Context(), cfg, slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)), b.Report)
			b.Close()
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, r, func(p *output.Printer) { showRebuilt(p, r) })
		}}
	node.add(c)
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// rebuildRunning asks the daemon that runs on the folder, if one does.
func rebuildRunning(ctx context.Context, data string) (asked bool, err error) {
	d, err := client.New(client.Options{Data: data})
	if err == nil {
		_, err = d.Health(ctx)
	}
	if err != nil {
		return false, ctx.Err() // none runs
	}
	return true, d.RebuildIndex(ctx)
}

func showRebuilt(p *output.Printer, r appliance.IndexRebuilt) {
	p.Line("%d points were made again from %d store packs of %d bytes; the old index is kept as index.before", r.Points, r.Packs, r.Bytes)
	showWhatIsMissing(p, r)
}

func showWhatIsMissing(p *output.Printer, r appliance.IndexRebuilt) {
	for _, d := range r.Damaged {
		p.Line("damaged: %s", d)
	}
	for _, l := range r.Left {
		p.Line("left out: %s", l)
	}
	if r.Kept != "" {
		p.Line("what was left out is kept: %s has the store packs as they were; remove it, for its space, when no point is missed", r.Kept)
	}
}
