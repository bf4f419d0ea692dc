package cluster

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

func clusterCertificates() *cobra.Command {
	r := &cli.Remote{}
	return cli.WithRemoteFlags(r, &cobra.Command{Use: "certificates", Short: "List the certificates that the cluster knows", Args: cobra.NoArgs,
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.CertificateList, error) {
			return d.Certificates(c.Context())
		}, func(p *output.Printer, l api.CertificateList) {
			p.Row("NAME", "ROLE", "KEY", "ISSUED", "STATE")
			for _, c := range l.Items {
				if !c.Since.IsZero() {
					c.State += " " + output.Time(c.Since)
				}
				p.Row(c.Name, c.Role, fmt.Sprintf("%.8s", c.Key), output.Time(c.Issued), c.State)
			}
			showClosed(p, l)
		})})
}

func showClosed(p *output.Printer, l api.CertificateList) {
	if l.Closed {
		p.Line("a node has left with the authority's key: new machines enter by token, or by weir cert issue on a cluster node")
	}
}

func clusterRevoke() *cobra.Command {
	r := &cli.Remote{}
	var in api.Revocation
	c := cli.WithRemoteFlags(r, &cobra.Command{Use: "revoke MACHINE", Short: "End the certificates of a machine for good", Args: cobra.ExactArgs(1),
		Long: "Ends all certificates that were issued for a name so far, also on connections that are open. Run it at a provider.\n" +
			"A gateway's points stay, and it goes on serving its hosts. A node is removed first, as by weir cluster remove.\n" +
			"The name can enter again with a new key: by a token, or by weir cert issue.",
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.CertificateList, error) {
			in.Name = args[0]
			return d.Revoke(c.Context(), in)
		}, func(p *output.Printer, l api.CertificateList) {
			p.Line("all certificates issued for %s so far are revoked", in.Name)
			showClosed(p, l)
		})})
	c.Flags().StringVar(&in.Role, "role", "", "node, gateway or operator, if the cluster does not know the name or knows it in two roles")
	return c
}
