package main

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/shell"
)

func failoverCommand() *cobra.Command {
	r := &remote{}
	var in api.FailoverRequest
	var disks []string
	list := calling(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Failover, error) {
		return d.Failovers(c.Context())
	}, showFailovers)
	fail := calling(r, func(c *cobra.Command, d *client.Client, args []string) (f api.Failover, err error) {
		in.Group = args[0]
		if in.Disks, err = parsePlaces(disks); err != nil {
			return f, err
		}
		b := newBar(c.ErrOrStderr(), r.json)
		defer b.close()
		return d.Failover(c.Context(), in, b.report)
	}, showFailover)
	c := &cobra.Command{
		Use: "failover [GATEWAY/GROUP]", Short: "The source is gone: make the standby disks ready, and fence its gateway", Args: cobra.MaximumNArgs(1),
		Long: "At a provider node. Fences the gateway, brings one standby disk of each volume to the newest point, detaches it, and prints\n" +
			"how to start the servers. What the gateway had not sent is not on the disks. Given again, it finishes what was cut off.\n" +
			"Without a name it changes nothing, and lists the groups.",
		RunE: func(c *cobra.Command, args []string) error {
			if len(args) == 0 {
				return list(c, args)
			}
			return fail(c, args)
		},
	}
	r.flags(c)
	f := c.Flags()
	f.StringArrayVar(&disks, "disk", nil, "`VOLUME=PATH` of the standby disk to take, or of a new one to write at this node")
	f.StringArrayVar(&in.Without, "without", nil, "go on without a disk for `VOLUME`")
	f.BoolVar(&in.Force, "force", false, "although the gateway is not known to be gone")
	f.BoolVar(&in.SkipCompare, "skip-compare", false, "do not read block devices and NBD exports as a whole first")
	return c
}

func showFailovers(p *printer, list []api.Failover) {
	if len(list) == 0 {
		p.line("no group has a point yet")
		return
	}
	p.row("GROUP", "GATEWAY", "FAILOVER", "NEWEST POINT", "WITHOUT DISK")
	for _, f := range list {
		p.row(f.Name, f.Contact, f.State, newestPoint(f), orDash(strings.Join(f.Lacking, ", ")))
	}
}

func newestPoint(f api.Failover) string {
	if f.Point.Time.IsZero() {
		return fmt.Sprint(f.Point.End)
	}
	return fmt.Sprintf("%d of %s, %s ago", f.Point.End, when(f.Point.Time), time.Duration(f.Age)*time.Second)
}

func showFailover(p *printer, f api.Failover) {
	p.line("%s is failed over, and gateway %s is fenced", f.Name, f.Gateway)
	p.line("the disks are ready, at point %s:", newestPoint(f))
	for _, d := range f.Disks {
		p.row("  "+d.Volume, d.Node, d.Place)
	}
	for _, name := range f.Lacking {
		p.row("  "+name, "-", "no disk")
	}
	p.line("make sure that the old servers are off, then start them here (--qemu prints a command line instead):")
	p.line("  weir migrate domain --failover %s --name NAME --memory 4G | virsh create /dev/stdin", shell.Word(f.Name))
	p.line("nothing protects them here, until a gateway that reaches the disks goes on with them:")
	p.line("  %s", api.ProtectCommand(f.Name, f.Destination()))
	p.line("after a break-in, shut the old gateway out, or it can take the group back:")
	p.line("  weir cluster revoke %s", shell.Word(f.Gateway))
}
