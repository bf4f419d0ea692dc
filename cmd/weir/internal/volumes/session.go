package volumes

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// SessionCommand returns weir session.
func SessionCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{
		Use:   "session",
		Short: "Manage the connections of hosts: list, drop, forget",
		Example: "  weir session list\n" +
			"  weir session drop ID\n" +
			"  weir session forget web",
	}
	r.AddFlags(c)
	c.AddCommand(
		listSessionsCommand(r), forgetHostsCommand(r),
		cli.FromCall(r, calls.DropSession, nil, nil, &cobra.Command{
			Use:         "drop",
			Short:       "Disconnect a host; it can reconnect if the access rules allow that",
			Example:     "  weir session drop ID",
			Annotations: cli.Properties{Target: cli.NodeFirst}.Annotations(),
		}))
	return c
}

func listSessionsCommand(r *cli.Remote) *cobra.Command {
	var disconnected bool
	sessions := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Session, error) {
		return d.Sessions(c.Context())
	}, func(p *output.Printer, list []api.Session) { showSessions(p, list, time.Now()) })

	c := &cobra.Command{
		Use:         "list",
		Short:       "List the attached hosts",
		Args:        cobra.NoArgs,
		Example:     "  weir session list",
		Annotations: cli.Properties{Target: cli.EachDaemon}.Annotations(),
		RunE: func(c *cobra.Command, args []string) error {
			if disconnected {
				return cli.Call(r, disconnectedHosts, showDisconnected)(c, args)
			}
			return sessions(c, args)
		},
	}

	c.Flags().BoolVar(&disconnected, "disconnected", false, "list the hosts that were disconnected without a logout, and may still have a volume mounted")
	return c
}

func disconnectedHosts(c *cobra.Command, d *client.Client, _ []string) ([]api.AttachedHost, error) {
	volumes, err := d.Volumes(c.Context())
	hosts := []api.AttachedHost{}
	for _, v := range volumes {
		hosts = append(hosts, v.Disconnected...)
	}
	return hosts, err
}

func showDisconnected(p *output.Printer, hosts []api.AttachedHost) {
	if len(hosts) == 0 {
		p.Line("no host was disconnected without a logout")
		return
	}
	p.Row("VOLUME", "HOST", "PROTOCOL", "FROM", "ATTACHED")
	for _, h := range hosts {
		p.Row(h.Volume, h.Name, h.Protocol, h.Remote, output.Time(h.Since))
	}
}

func forgetHostsCommand(r *cli.Remote) *cobra.Command {
	var in api.ForgetHostsRequest
	c := cli.FromCall(r, calls.ForgetHosts, &in, showForgotten, &cobra.Command{
		Use: "forget",
		Long: "A host that was disconnected without a logout can reconnect by itself, with its cached data. After a revert, a restore or\n" +
			"a failback, Weir therefore refuses it until it is attached again. This command removes a host that is gone for good from\n" +
			"that record. Without --host, it also opens the names from before a failover or a restore to all hosts again.\n" +
			"A host that still has the volume mounted could damage the new content afterwards.",
		Example:     "  weir session forget web",
		Annotations: cli.Properties{Target: cli.TheGateway, Destructive: true}.Annotations(),
	})
	c.Flags().StringVar(&in.Host, "host", "", "forget only the host with this `NAME` in weir session list --disconnected")
	return c
}

func showForgotten(p *output.Printer, f api.ForgottenHosts) {
	if len(f.Hosts) == 0 {
		p.Line("no host of this volume was disconnected without a logout")
	}
	for _, h := range f.Hosts {
		p.Line("host %s no longer counts as attached to volume %s", h.Name, h.Volume)
	}
}

func showSessions(p *output.Printer, list []api.Session, now time.Time) {
	if len(list) == 0 {
		p.Line("no host is attached")
		return
	}

	p.Row("SESSION", "VOLUME", "PROTOCOL", "FROM", "WHO", "RIGHTS", "FOR", "READ", "WRITTEN", "COMMANDS", "IN FLIGHT")

	for _, s := range list {
		protocol := s.Door
		if s.TLS {
			protocol += "+tls"
		}

		who := output.OrDash(s.Name)
		if s.User != "" {
			who += " as " + s.User
		}

		right := "rw"
		if s.ReadOnly {
			right = "ro"
		}

		p.Row(s.ID, s.Volume, protocol, s.Remote, who, right, now.Sub(s.Since).Round(time.Second), output.USize(s.ReadBytes), output.USize(s.WrittenBytes), s.Commands, s.InFlight)
	}

	for _, s := range list {
		if s.Warning != "" {
			p.Line("warning: %s", s.Warning)
		}
	}
}
