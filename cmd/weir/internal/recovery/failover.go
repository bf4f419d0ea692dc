package recovery

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// FailoverCommand returns weir failover.
func FailoverCommand() *cobra.Command {
	r := &cli.Remote{}
	var in api.FailoverRequest
	var disks []string
	list := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) ([]api.Failover, error) {
		return d.Failovers(c.Context())
	}, showFailovers)
	fail := cli.Call(r, func(c *cobra.Command, d *client.Client, args []string) (f api.Failover, err error) {
		in.Group = args[0]
		if in.Disks, err = cli.ParsePlaces(disks); err != nil {
			return f, err
		}
		b := output.NewBar(c.ErrOrStderr(), r.JSON)
		defer b.Close()
		return d.Failover(c.Context(), in, b.Report)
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
	r.AddFlags(c)
	f := c.Flags()
	f.StringArrayVar(&disks, "disk", nil, "`VOLUME=PATH` of the standby disk to take, or of a new one to write at this node")
	f.StringArrayVar(&in.Without, "without", nil, "go on without a disk for `VOLUME`")
	f.BoolVar(&in.Force, "force", false, "although the gateway is not known to be gone")
	f.BoolVar(&in.SkipCompare, "skip-compare", false, "do not read block devices and NBD exports as a whole first")
	return c
}

func showFailovers(p *output.Printer, list []api.Failover) {
	if len(list) == 0 {
		p.Line("no group has a point yet")
		return
	}
	p.Row("GROUP", "GATEWAY", "FAILOVER", "NEWEST POINT", "WITHOUT DISK")
	for _, f := range list {
		p.Row(f.Name, f.Contact, f.State, newestPoint(f), output.OrDash(strings.Join(f.Lacking, ", ")))
	}
}

func newestPoint(f api.Failover) string {
	if f.Point.Time.IsZero() {
		return fmt.Sprint(f.Point.End)
	}
	return fmt.Sprintf("%d of %s, %s ago", f.Point.End, output.Time(f.Point.Time), time.Duration(f.Age)*time.Second)
}

func showFailover(p *output.Printer, f api.Failover) {
	p.Line("%s is failed over, and gateway %s is fenced", f.Name, f.Gateway)
	p.Line("the disks are ready, at point %s:", newestPoint(f))
	for _, d := range f.Disks {
		p.Row("  "+d.Volume, d.Node, d.Place)
	}
	for _, name := range f.Lacking {
		p.Row("  "+name, "-", "no disk")
	}
	p.Line("make sure that the old servers are off, then start them here (--qemu prints a command line instead):")
	p.Line("  weir migrate domain --failover %s --name NAME --memory 4G | virsh create /dev/stdin", shell.Word(f.Name))
	p.Line("nothing protects them here, until a gateway that reaches the disks goes on with them:")
	p.Line("  %s", api.ProtectCommand(f.Name, f.Destination()))
	p.Line("after a break-in, shut the old gateway out, or it can take the group back:")
	p.Line("  weir cluster revoke %s", shell.Word(f.Gateway))
}
