package daemon

import (
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// recoverCommand makes a cluster again of what is left of it.
func recoverCommand() *cobra.Command {
	var node stoppedNode
	var how appliance.Recovery
	var asJSON bool
	c := &cobra.Command{Use: "recover --data DIR", Short: "Make a cluster of one node of the packs and the bucket of a lost one", Args: cobra.NoArgs,
		Long: "For a cluster whose agreement is lost: the majority of its nodes (--force, on a node that is left, which keeps its points and\n" +
			"their names), Raft's folder of a node that stands alone, or all nodes. Each point is compared with the state\n" +
			"hash of its commit. From a bucket the points come that it was told of, which is within minutes; packs in the folder bring later\n" +
			"ones. No pack is deleted. No other node of the cluster may ever run again: make it empty, and let it join.\n\n" +
			"A machine without anything of the old one also needs --cluster, the UUID below which the bucket keeps the packs, and --name.\n" +
			"Its certificates are new: gateways need new ones too.",
		RunE: func(c *cobra.Command, _ []string) error {
			cfg, err := node.config()
			if err != nil {
				return err
			}
			defer cli.ActAsDaemonUser(cfg.Data)()
			b := output.NewBar(c.ErrOrStderr(), asJSON)
			r, err := appliance.Recover(c.Context(), cfg, how, slog.New(slog.NewTextHandler(c.ErrOrStderr(), nil)), b.Report)
			b.Close()
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, r, func(p *output.Printer) { showRecovered(p, r) })
		}}
	node.add(c)
	p := c.Flags()
	p.StringVar(&how.Cluster, "cluster", "", "`UUID` of the cluster, for a folder without certificates")
	p.StringVar(&how.Name, "name", "", "name of the node, likewise")
	p.BoolVar(&how.Aside, "force", false, "also where Raft's folder is there: it is kept as raft.before")
	p.BoolVar(&asJSON, "json", false, "print JSON")
	c.MarkFlagsRequiredTogether("cluster", "name")
	return c
}

func showRecovered(p *output.Printer, r appliance.Recovered) {
	for _, g := range r.Groups {
		name := g.Name
		if name == "" {
			name = "(its gateway knows the name)"
		}
		p.Row(g.ID, name, fmt.Sprintf("%d points", g.Points), fmt.Sprintf("newest at %d", g.Newest.End))
	}
	for _, g := range r.Groups {
		if g.LockDays > 0 {
			p.Line("group %s keeps its %d-day lock; the locked points have their full time again", g.ID, g.LockDays)
		}
	}
	for _, g := range r.Groups {
		if g.KeepsAll {
			p.Line("a group without a known rule keeps every point: weir snapshot retention sets one; see with weir group lock that a lock is there again")
			break
		}
	}
	if len(r.Groups) == 0 {
		p.Line("no point is left")
	}
	showWhatIsMissing(p, r.IndexRebuilt)
	p.Line("other nodes of the old cluster can still join: once this one runs, weir cluster revoke NAME --role node for each that is lost")
	p.Line("start the node; a gateway that has gone on since says what it needs; add disks that followed again")
}
