package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func clusterCertificates() *cobra.Command {
	r := &remote{}
	return remoteCommand(r, &cobra.Command{Use: "certificates", Short: "List the certificates that the cluster knows", Args: cobra.NoArgs,
		RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) (api.CertificateList, error) {
			return d.Certificates(c.Context())
		}, func(p *printer, l api.CertificateList) {
			p.row("NAME", "ROLE", "KEY", "ISSUED", "STATE")
			for _, c := range l.Items {
				if !c.Since.IsZero() {
					c.State += " " + when(c.Since)
				}
				p.row(c.Name, c.Role, fmt.Sprintf("%.8s", c.Key), when(c.Issued), c.State)
			}
			showClosed(p, l)
		})})
}

func showClosed(p *printer, l api.CertificateList) {
	if l.Closed {
		p.line("a node has left with the authority's key: new machines enter by token, or by weir cert issue on a cluster node")
	}
}

func clusterRevoke() *cobra.Command {
	r := &remote{}
	var in api.Revocation
	c := remoteCommand(r, &cobra.Command{Use: "revoke MACHINE", Short: "End the certificates of a machine for good", Args: cobra.ExactArgs(1),
		Long: "Ends all certificates that were issued for a name so far, also on connections that are open. Run it at a provider.\n" +
			"A gateway's points stay, and it goes on serving its hosts. A node is removed first, as by weir cluster remove.\n" +
			"The name can enter again with a new key: by a token, or by weir cert issue.",
		RunE: calling(r, func(c *cobra.Command, d *client.Client, args []string) (api.CertificateList, error) {
			in.Name = args[0]
			return d.Revoke(c.Context(), in)
		}, func(p *printer, l api.CertificateList) {
			p.line("all certificates issued for %s so far are revoked", in.Name)
			showClosed(p, l)
		})})
	c.Flags().StringVar(&in.Role, "role", "", "node, gateway or operator, if the cluster does not know the name or knows it in two roles")
	return c
}
