package cluster

import (
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// expiryWarning is how long before a certificate expires that weir cert show advises renewal.
const expiryWarning = 30 * 24 * time.Hour

// CertCommand returns weir cert.
func CertCommand() *cobra.Command {
	c := &cobra.Command{
		Use:   "cert",
		Short: "Manage a cluster's certificates with an offline authority",
		Example: "  weir cert show /srv/weir/certs\n" +
			"  weir cert issue --ca pki/ca --out pki/gw2 --role gateway --name gw2\n" +
			"  weir cert renew /srv/weir/certs --ca pki/ca",
	}
	c.AddCommand(certIssue(), certRenew(), certAuthority(), certShow())
	return c
}

func certIssue() *cobra.Command {
	var ca, out, role, name string
	var asJSON bool
	c := &cobra.Command{
		Use:     "issue --ca DIR --out DIR --role node|gateway|operator --name NAME",
		Short:   "Issue a certificate for a node, gateway or operator",
		Args:    cobra.NoArgs,
		Example: "  weir cert issue --ca pki/ca --out pki/gw2 --role gateway --name gw2",
		RunE: func(c *cobra.Command, _ []string) error {
			a, err := certs.OpenAuthority(ca)
			if err != nil {
				return err
			}

			m := issued{Cluster: a.Cluster.String(), Authority: ca}
			back := cli.ActAsOwner(out)
			err = m.issue(a, out, certs.Role(role), name)
			back()

			if err != nil {
				return err
			}
			if err := certs.RecordIssued(ca, out); err != nil {
				c.PrintErrf("warning: no copy was kept with the authority, so a cluster node there does not vouch for the certificate: %v\n", err)
			}
			return output.Print(c, asJSON, m, func(p *output.Printer) { showIssued(p, m) })
		},
	}

	p := c.Flags()
	p.StringVar(&ca, "ca", "", "`DIR` of the authority")
	p.StringVar(&out, "out", "", "`DIR` for the certificate")
	p.StringVar(&role, "role", "", "node, gateway or operator")
	p.StringVar(&name, "name", "", "name of the node, gateway or operator")
	p.BoolVar(&asJSON, "json", false, "print JSON")

	for _, f := range []string{"ca", "out", "role", "name"} {
		_ = c.MarkFlagRequired(f)
	}

	return c
}

func certRenew() *cobra.Command {
	var ca string
	var asJSON bool
	c := &cobra.Command{
		Use:   "renew DIR --ca DIR",
		Short: "Renew the certificate in a directory for two years",
		Args:  cobra.ExactArgs(1),
		Long: "Replaces node.crt in DIR. The key stays the same and does not have to be present. A running daemon loads the new file\n" +
			"automatically. You need this only with an offline authority; if a node has the authority's key, renewal is automatic.",
		Example: "  weir cert renew /srv/weir/certs --ca pki/ca",
		RunE: func(c *cobra.Command, args []string) error {
			a, err := certs.OpenAuthority(ca)
			if err != nil {
				return err
			}
			info, err := a.RenewIn(args[0], time.Now())
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, info, func(p *output.Printer) { showCert(p, info, time.Now()) })
		},
	}

	c.Flags().StringVar(&ca, "ca", "", "`DIR` of the authority")
	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	_ = c.MarkFlagRequired("ca")
	return c
}

func certAuthority() *cobra.Command {
	var old, out string
	var nodes, gateways []string
	var asJSON bool
	c := &cobra.Command{
		Use:   "authority --replace DIR --out DIR --nodes a,b,c --gateways d,e",
		Short: "Replace the authority and all certificates of an existing cluster",
		Args:  cobra.NoArgs,
		Long: "Use this when the authority expires, or its key is lost or stolen. It writes the same files as weir cluster init --out,\n" +
			"and changes nothing else. Daemons with old and new certificates cannot connect to each other, so switch all nodes at once.",
		Example: "  weir cert authority --replace /srv/weir/certs --out new-pki --nodes p1,p2,p3 --gateways gw1",
		RunE: func(c *cobra.Command, _ []string) error {
			l, err := certs.Open(old)
			if err != nil {
				return err
			}
			a, err := certs.NewAuthorityOf(l.Identity.Cluster, filepath.Join(out, "ca"), time.Now())
			if err != nil {
				return err
			}
			return issueAll(c, a, out, nodes, gateways, asJSON)
		},
	}

	p := c.Flags()
	p.StringVar(&old, "replace", "", "`DIR` with the current certificates of any node or gateway")
	p.StringVar(&out, "out", "", "`DIR` for authority and certificates")
	p.StringSliceVar(&nodes, "nodes", nil, "names of the cluster nodes")
	p.StringSliceVar(&gateways, "gateways", nil, "names of the gateways")
	p.BoolVar(&asJSON, "json", false, "print JSON")

	for _, f := range []string{"replace", "out", "nodes"} {
		_ = c.MarkFlagRequired(f)
	}

	return c
}

func certShow() *cobra.Command {
	var asJSON bool
	c := &cobra.Command{
		Use:     "show FILE|DIR",
		Short:   "Show a certificate's identity and expiry date",
		Args:    cobra.ExactArgs(1),
		Example: "  weir cert show /srv/weir/certs",
		RunE: func(c *cobra.Command, args []string) error {
			infos, err := certs.Show(args[0])
			if err != nil {
				return err
			}
			return output.Print(c, asJSON, infos, func(p *output.Printer) {
				for _, i := range infos {
					showCert(p, i, time.Now())
				}
			})
		},
	}

	c.Flags().BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

func showCert(p *output.Printer, i certs.Info, now time.Time) {
	const renewCommand = "weir cert renew DIR --ca DIR"
	p.Row(i.File, output.OrDash(i.Identity))

	left := i.NotAfter.Sub(now)
	note := fmt.Sprintf("%d days left", int(left.Hours()/24))
	switch {
	case left < 0:
		note = api.Step("EXPIRED: renew it with", renewCommand)
	case left < expiryWarning:
		note = api.Step(note+": renew it with", renewCommand)
	}

	p.Message("  valid", fmt.Sprintf("%s to %s, %s", i.NotBefore.Format(time.DateOnly), i.NotAfter.Format(time.DateOnly), note))
	p.Row("  sha256", i.Fingerprint)
}

func clusterCertificates() *cobra.Command {
	r := &cli.Remote{}
	return cli.WithRemoteFlags(r, &cobra.Command{
		Use:         "certificates",
		Short:       "List the certificates that are registered in the cluster",
		Args:        cobra.NoArgs,
		Example:     "  weir cluster certificates",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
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
		}),
	})
}

func showClosed(p *output.Printer, l api.CertificateList) {
	if l.Closed {
		p.Line("a removed node had the authority's key: new members must join with a token, or with a certificate that a cluster node has issued")
	}
}

func clusterRevoke() *cobra.Command {
	r := &cli.Remote{}
	var in api.Revocation
	c := cli.WithRemoteFlags(r, &cobra.Command{
		Use:   "revoke MACHINE",
		Short: "Permanently revoke the certificates of a node, gateway or operator",
		Args:  cobra.ExactArgs(1),
		Long: "Run this on a node. It revokes all certificates issued for the name so far, also on open connections. A gateway keeps\n" +
			"its recovery points and continues to serve its hosts. A node is first removed, as by weir cluster remove.\n" +
			"The name can join again with a new key, through a token or weir cert issue.",
		Example:     "  weir cluster revoke gw1",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (api.CertificateList, error) {
			in.Name = args[0]
			return d.Revoke(c.Context(), in)
		}, func(p *output.Printer, l api.CertificateList) {
			p.Line("all certificates issued for %s so far are revoked", in.Name)
			showClosed(p, l)
		}),
	})

	c.Flags().StringVar(&in.Role, "role", "", "node, gateway or operator, if the cluster does not know the name or knows it in two roles")
	return c
}
