package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// Command returns weir cluster.
func Command() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "cluster",
		Short: "Manage the provider cluster",
		Example: "  weir cluster status\n" +
			"  weir cluster init --data /srv/weir --name p1\n" +
			"  weir cluster token --role gateway --name gw1",
	}
	c.AddCommand(clusterInit(), clusterToken(), clusterJoin(), clusterTransfer(), clusterReplace(), clusterPlacement(), clusterAutopilot(), bucketCommand(&cli.Remote{}),
		cli.WithRemoteFlags(r, cli.FromCall(r, calls.GetCluster, nil, showCluster, &cobra.Command{
			Use:         "status",
			Short:       "Show the cluster and its nodes",
			Example:     "  weir cluster status",
			Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		})),
		clusterRemove(r), clusterRevoke(), clusterCertificates(), clusterSite(), clusterRetention(), clusterDefaults(),
	)
	return c
}

func clusterRemove(r *cli.Remote) *cobra.Command {
	var in calls.RemoveNodeIn
	c := cli.WithRemoteFlags(r, cli.FromCall(r, calls.RemoveNode, &in, showCluster, &cobra.Command{
		Use:   "remove",
		Short: "Remove a node from the cluster",
		Long: "The command is refused until enough other nodes have ingested all committed data. With --force, recovery points that\n" +
			"they lack can be lost when the next node fails.\n\n" +
			"The node's certificate is revoked, but it can still be used to rejoin for an hour. To prevent that, use weir cluster revoke.",
		Example:     "  weir cluster remove p3",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
	}))
	c.Flags().BoolVar(&in.Force, "force", false, "remove the node even if too few other nodes have its data")
	return c
}

// issued is the result of weir cluster init and weir cert issue.
type issued struct {
	Cluster    string   `json:"cluster"`
	Authority  string   `json:"authority"`
	Identities []string `json:"identities"`
	Folders    []string `json:"folders"`
}

func clusterInit() *cobra.Command {
	var out, data, name string
	var nodes, gateways []string
	var asJSON bool
	c := &cobra.Command{
		Use:   "init --data DIR --name NAME | --out DIR --nodes a,b,c",
		Short: "Create the authority and the first certificates of a new cluster",
		Args:  cobra.NoArgs,
		Long: "With --data, the command creates DIR/certs for the first node, including the authority. Start that node with\n" +
			"weir provider --bootstrap. Other nodes and gateways join through weir cluster token and weir cluster join.\n\n" +
			"With --out, it creates the authority in DIR/ca, and a certificate in DIR/NAME for each node and gateway. Copy each\n" +
			"directory to its computer and pass it as --certs. Keep DIR/ca offline; you need it only to issue and renew certificates.",
		Example: "  weir cluster init --data /srv/weir --name p1\n" +
			"  weir cluster init --out pki --nodes p1,p2,p3 --gateways gw1   # with an offline authority",
		RunE: func(c *cobra.Command, _ []string) error {
			if data != "" {
				return initFirstNode(c, data, name, asJSON)
			}
			if out == "" || len(nodes) == 0 {
				return fmt.Errorf("%w: give --data and --name for the first node, or --out and --nodes", exit.ErrUsage)
			}

			ca := filepath.Join(out, "ca")
			if there, err := certs.OpenAuthority(ca); err == nil {
				return api.WithAdvice(fmt.Errorf("%w: %s has the authority of cluster %s", api.ErrConflict, ca, there.Cluster),
					api.Step("for one more machine of it",
						"weir cert issue --ca "+shell.Word(ca)+" --out "+shell.Word(filepath.Join(out, "NAME"))+" --role node --name NAME"),
					"for another cluster give another --out")
			}

			a, err := certs.NewAuthority(ca, time.Now())
			if err != nil {
				return err
			}
			return issueAll(c, a, out, nodes, gateways, asJSON)
		},
	}

	p := c.Flags()
	p.StringVar(&data, "data", "", "data `DIR` of the first node; its certificates are created in DIR/certs")
	p.StringVar(&name, "name", "", "name of the first node")
	p.StringVar(&out, "out", "", "`DIR` for authority and certificates")
	p.StringSliceVar(&nodes, "nodes", nil, "names of the provider nodes")
	p.StringSliceVar(&gateways, "gateways", []string{"gateway"}, "names of the gateways")
	p.BoolVar(&asJSON, "json", false, "print JSON")
	c.MarkFlagsMutuallyExclusive("out", "data")
	c.MarkFlagsRequiredTogether("data", "name")
	return c
}

// issueAll issues a certificate for each machine, in a directory of its own next to the
// authority's.
func issueAll(c *cobra.Command, a *certs.Authority, out string, nodes, gateways []string, asJSON bool) error {
	m := issued{Cluster: a.Cluster.String(), Authority: filepath.Join(out, "ca")}
	names := map[certs.Role][]string{certs.Node: nodes, certs.Gateway: gateways}
	for _, role := range []certs.Role{certs.Node, certs.Gateway} {
		for _, n := range names[role] {
			if err := m.issue(a, filepath.Join(out, n), role, n); err != nil {
				return err
			}
		}
	}
	return output.Print(c, asJSON, m, func(p *output.Printer) { showIssued(p, m) })
}

// initFirstNode makes this machine the first node of a new cluster.
func initFirstNode(c *cobra.Command, data, name string, asJSON bool) error {
	dir := filepath.Join(data, "certs")
	defer cli.ActAsOwner(dir)()
	id, err := appliance.InitCluster(dir, name)
	if err != nil {
		return err
	}
	m := issued{Cluster: id.Cluster.String(), Authority: dir, Identities: []string{id.String()}, Folders: []string{dir}}
	return output.Print(c, asJSON, m, func(p *output.Printer) {
		showIssued(p, m)
		render.Advice(p, "", api.Step("start it", "weir provider --data "+shell.Word(data)+" --listen HOST:PORT --bootstrap"))
	})
}

func (m *issued) issue(a *certs.Authority, dir string, role certs.Role, name string) error {
	id, err := a.Issue(dir, role, name, time.Now())
	if err != nil {
		return err
	}
	m.Identities = append(m.Identities, id.String())
	m.Folders = append(m.Folders, dir)
	return nil
}

func showIssued(p *output.Printer, m issued) {
	p.Row("cluster", m.Cluster)
	p.Row("authority", m.Authority)
	for i, f := range m.Folders {
		p.Row(f, m.Identities[i])
	}
}

func showCluster(p *output.Printer, c api.Cluster) {
	p.Line("cluster %s, leader %s, %s", c.ID, output.OrDash(c.Leader), english.Plural(len(c.Nodes), "node", ""))
	render.Nodes(p, c)
	for _, f := range c.Faults {
		p.Line("%s", f.Reason)
		render.Advice(p, "  do: ", f.Action)
	}
}

// bucketCommand returns weir cluster bucket.
func bucketCommand(r *cli.Remote) *cobra.Command {
	return cli.WithRemoteFlags(r, &cobra.Command{
		Use:         "bucket",
		Short:       "Show a node's S3 bucket, with its usage and errors",
		Args:        cobra.NoArgs,
		Example:     "  weir cluster bucket",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (*api.Bucket, error) {
			st, err := d.Status(c.Context())
			if err != nil {
				return nil, err
			}
			if st.Store == nil || st.Store.Bucket == nil {
				return nil, errors.New("this daemon keeps store packs on its own disk: it was started without the flag --s3, which names a bucket")
			}
			return st.Store.Bucket, nil
		}, showBucket),
	})
}

func showBucket(p *output.Printer, b *api.Bucket) {
	p.Row("bucket", b.Address)
	p.Row("objects", strconv.FormatUint(b.Objects, 10)+", "+output.USize(b.Bytes))
	p.Row("waiting", output.USize(b.WaitingBytes))

	if b.UntoldGroups > 0 {
		p.Row("untold", strconv.FormatUint(b.UntoldGroups, 10)+" groups have a newer point than the bucket lists")
	}

	p.Row("cache", output.USize(b.CacheBytes)+", "+strconv.FormatUint(b.CacheHits, 10)+" reads answered")
	p.Row("written", output.USize(b.WrittenBytes))
	p.Row("read", output.USize(b.ReadBytes))

	for _, c := range b.Calls {
		p.Row(c.Kind, strconv.FormatUint(c.Count, 10)+" calls, "+strconv.FormatUint(c.Errors, 10)+" failed")
	}

	if b.Error != "" {
		p.Message("fails", b.Error)
	}
}
