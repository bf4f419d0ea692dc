package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

func sessionCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{Use: "session", Short: "Connections of hosts: list, drop"}
	r.flags(c)
	c.AddCommand(
		&cobra.Command{Use: "list", Short: "List who is attached", Args: cobra.NoArgs,
			RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Session, error) {
				return d.Sessions(c.Context())
			}, func(p *printer, list []api.Session) { showSessions(p, list, time.Now()) })},
		fromCall(r, calls.DropSession, nil, nil, &cobra.Command{Use: "drop", Short: "End a session; a client that still may will come again"}))
	return c
}

func showSessions(p *printer, list []api.Session, now time.Time) {
	if len(list) == 0 {
		p.line("nobody is attached")
		return
	}
	p.row("SESSION", "VOLUME", "PROTOCOL", "FROM", "WHO", "RIGHTS", "FOR", "READ", "WRITTEN", "COMMANDS", "IN FLIGHT")
	for _, s := range list {
		protocol := s.Door
		if s.TLS {
			protocol += "+tls"
		}
		who := orDash(s.Name)
		if s.User != "" {
			who += " as " + s.User
		}
		right := "rw"
		if s.ReadOnly {
			right = "ro"
		}
		p.row(s.ID, s.Volume, protocol, s.Remote, who, right, now.Sub(s.Since).Round(time.Second), usize(s.ReadBytes), usize(s.WrittenBytes), s.Commands, s.InFlight)
	}
}
