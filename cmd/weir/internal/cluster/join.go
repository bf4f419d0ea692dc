package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

func clusterToken() *cobra.Command {
	r := &cli.Remote{}
	var role, name string
	var life time.Duration
	c := &cobra.Command{
		Use:   "token",
		Short: "Create a single-use token that admits a node or gateway to the cluster",
		Args:  cobra.NoArgs,
		Long: "Prints a token for weir cluster join. Run it on a provider node, or give --admin of one. The token contains the\n" +
			"cluster's addresses, the fingerprint of its certificate authority, and a secret. Anyone who has it can join once, until\n" +
			"it expires.",
		Example:     "  weir cluster token --name gw1\n  weir cluster token --role node",
		Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
		RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.JoinToken, error) {
			t, err := d.CreateJoinToken(c.Context(), api.JoinTokenCreate{
				Role:    role,
				Name:    name,
				Seconds: int64(life / time.Second),
			})
			if err == nil && !r.JSON { // to standard error, so that a script can capture the token
				intro := fmt.Sprintf("the token is valid until %s; on the new %s, run", t.Expires.Local().Format(time.DateTime), t.Role)
				fmt.Fprintln(c.ErrOrStderr(), api.Step(intro, "weir cluster join TOKEN --data DIR --name NAME"))
			}
			return t, err
		}, func(p *output.Printer, t api.JoinToken) {
			p.Line("%s", t.Token)
		}),
	}

	r.AddFlags(c)
	f := c.Flags()
	f.StringVar(&role, "role", "gateway", "role of the new member: `gateway|node|operator`")
	f.StringVar(&name, "name", "", "name that the new member must have (default: any); '*' admits any number of new gateways")
	f.DurationVar(&life, "ttl", time.Hour, "how long the token is valid")

	c.AddCommand(
		&cobra.Command{
			Use:         "list",
			Short:       "List the join tokens",
			Args:        cobra.NoArgs,
			Example:     "  weir cluster token list",
			Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.JoinToken, error) {
				return d.JoinTokens(c.Context())
			}, func(p *output.Printer, list []api.JoinToken) { showTokens(p, list, time.Now()) }),
		},
		&cobra.Command{
			Use:         "revoke JOIN-TOKEN",
			Short:       "Revoke a token",
			Args:        cobra.ExactArgs(1),
			Example:     "  weir cluster token revoke ID",
			Annotations: cli.Properties{Target: cli.TheNode}.Annotations(),
			RunE: func(c *cobra.Command, args []string) error {
				return r.Do(func(d *client.Client) error { return d.RevokeJoinToken(c.Context(), args[0]) })
			},
		})

	return c
}

func showTokens(p *output.Printer, list []api.JoinToken, now time.Time) {
	if len(list) == 0 {
		p.Line("no tokens")
		return
	}

	p.Row("TOKEN", "FOR", "NAME", "BY", "STATE")

	for _, t := range list {
		state := "valid until " + t.Expires.Local().Format(time.DateTime)
		switch {
		case t.UsedBy != "":
			state = "used by " + t.UsedBy
		case now.After(t.Expires):
			state = "ended " + t.Expires.Local().Format(time.DateTime)
		}
		p.Row(t.ID, t.Role, output.OrDash(t.Name), t.Issuer, state)
	}
}

// joinResult is the result of weir cluster join.
type joinResult struct {
	Identity string   `json:"identity"`
	Folder   string   `json:"folder"`
	Members  []string `json:"members"`
}

func clusterJoin() *cobra.Command {
	var data, dir, name string
	var via []string
	var asJSON bool
	c := &cobra.Command{
		Use:               "join TOKEN --data DIR",
		ValidArgsFunction: cli.Complete(cli.FreeText),
		Short:             "Join a cluster with a token, and get a certificate for this computer",
		Args:              cli.TokenArgs(cobra.ExactArgs(1)),
		Long: "Creates a key, presents the token to the cluster, and stores the issued certificate in DIR/certs. If TOKEN is -, it is\n" +
			"read from the standard input, which keeps it out of the process list.",
		Example: "  weir cluster join - --data /srv/weir --name p2 < token.txt",
		RunE: func(c *cobra.Command, args []string) error {
			if data == "" {
				data = os.Getenv("WEIR_DATA")
			}
			if data == "" && dir == "" {
				return fmt.Errorf("%w: give --data, the directory of the daemon, or --certs", exit.ErrUsage)
			}
			if dir == "" {
				dir = filepath.Join(data, "certs")
			}

			token, err := cli.TokenArgument(c.InOrStdin(), args[0])
			if err != nil {
				return err
			}
			defer cli.ActAsOwner(dir)()

			id, members, err := appliance.Join(c.Context(), dir, token, name, via)
			if err != nil {
				return err
			}

			j := joinResult{Identity: id.String(), Folder: dir, Members: members}
			return output.Print(c, asJSON, j, func(p *output.Printer) {
				p.Line("this machine is %s, certificate in %s", j.Identity, j.Folder)
				if data != "" {
					render.Advice(p, "", api.Step("start it", startCommand(string(id.Role), data, via)))
				}
			})
		},
	}

	p := c.Flags()
	p.StringVar(&data, "data", "", "`DIR` of the daemon's data (WEIR_DATA)")
	p.StringVar(&dir, "certs", "", "`DIR` for the certificate (default DATA/certs)")
	p.StringVar(&name, "name", "", "name of this node or gateway (default: the host name)")
	p.StringSliceVar(&via, "via", nil, "`HOST:PORT` at which this machine reaches a node, if the token's addresses are behind forwarded ports; may be repeated")
	p.BoolVar(&asJSON, "json", false, "print JSON")
	return c
}

// startCommand returns the command that starts a daemon of the given role, which reaches the
// cluster at the addresses in via.
func startCommand(role, data string, via []string) string {
	words := []string{"weir", role, "--data", data}
	if role == "node" {
		words = []string{"weir", "provider", "--data", data, "--listen", "HOST:PORT"}
	}
	switch {
	case len(via) > 0 && role == "node":
		words = append(words, "--join", via[0])
	case len(via) > 0:
		words = append(words, "--providers", strings.Join(via, ","))
	}
	return shell.Join(words...)
}
