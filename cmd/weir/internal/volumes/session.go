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

func SessionCommand() *cobra.Command {
	r := &cli.Remote{}
	c := &cobra.Command{Use: "session", Short: "Connections of hosts: list, drop"}
	r.AddFlags(c)
	c.AddCommand(
		&cobra.Command{Use: "list", Short: "List who is attached", Args: cobra.NoArgs,
			RunE: cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Session, error) {
				return d.Sessions(c.Context())
			}, func(p *output.Printer, list []api.Session) { showSessions(p, list, time.Now()) })},
		cli.FromCall(r, calls.DropSession, nil, nil, &cobra.Command{Use: "drop", Short: "End a session; a client that still may will come again"}))
	return c
}

func showSessions(p *output.Printer, list []api.Session, now time.Time) {
	if len(list) == 0 {
		p.Line("nobody is attached")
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
}
