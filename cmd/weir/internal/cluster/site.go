package cluster

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func clusterSite() *cobra.Command {
	r := &cli.Remote{}
	var in api.SiteChange
	c := cli.WithRemoteFlags(r, &cobra.Command{
		Use:   "site [NAME] [GATEWAY...]",
		Short: "Put gateways and nodes into a site, or list the sites",
		Args:  cobra.ArbitraryArgs,
		Long: "Run this on a node. When a VM moves between the hosts of a site, its protection follows it. For that, each gateway of the site\n" +
			"may take over the VMs of the others, and read their recovery points. A gateway or node belongs to at most one site.",
		Example:           "  weir cluster site home gw1 gw2 gw3\n  weir cluster site home gw3 --remove\n  weir cluster site",
		ValidArgsFunction: cobra.NoFileCompletions,
		Annotations:       cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.SiteList, error) {
			if len(args) > 0 {
				in.Name, in.Gateways = args[0], args[1:]
				return client.Do(c.Context(), d, calls.ChangeSite, calls.With[api.SiteChange]{Body: in})
			}
			if in.Remove || len(in.Nodes) > 0 {
				return api.SiteList{}, fmt.Errorf("%w: --node and --remove need the name of a site", exit.ErrUsage)
			}
			return client.Do(c.Context(), d, calls.ListSites, calls.None{})
		}, showSites),
	})

	c.Flags().StringSliceVar(&in.Nodes, "node", nil, "a provider `NODE` that is at this site; may be repeated")
	c.Flags().BoolVar(&in.Remove, "remove", false, "remove the gateways and nodes from the site")
	return c
}

func showSites(p *output.Printer, list api.SiteList) {
	if len(list.Items) == 0 {
		p.Line("The cluster has no sites, so protection does not follow a VM to another host.")
		return
	}
	p.Row("SITE", "GATEWAYS", "NODES")
	for _, s := range list.Items {
		p.Row(s.Name, cmp.Or(strings.Join(s.Gateways, ", "), "-"), cmp.Or(strings.Join(s.Nodes, ", "), "-"))
	}
}
