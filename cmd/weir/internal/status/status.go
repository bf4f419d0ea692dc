package status

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// Command returns weir status.
func Command() *cobra.Command {
	r := &cli.Remote{}
	var check bool
	c := &cobra.Command{
		Use:   "status",
		Short: "The whole system on one screen",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, args []string) error {
			var health api.Health
			width, height, fits := cli.TerminalSize(c.OutOrStdout())
			err := cli.Call(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Status, error) {
				s, err := d.Status(c.Context())
				health = s.Health
				return s, err
			}, func(p *output.Printer, s api.Status) {
				if fits {
					showStatusWithin(p, s, width, height-1)
				} else {
					showStatus(p, s)
				}
			})(c, args)
			if err == nil && check && health.State != api.HealthOK {
				err = fmt.Errorf("%w: %s", exit.ErrUnhealthy, strings.TrimSuffix(health.State+": "+health.Reason, ": "))
			}
			return err
		},
	}
	r.AddFlags(c)
	c.Flags().BoolVar(&check, "check", false, "exit with 9 unless the state is ok")
	return c
}

func showStatus(p *output.Printer, s api.Status) {
	p.Line("weir %s (%s): %s", s.Node, s.Role.Words(), s.Health.State)
	if s.Health.Reason != "" {
		p.Line("  %s", s.Health.Reason)
	}
	if s.Health.Action != "" {
		p.Line("  do: %s", s.Health.Action)
	}
	for _, l := range render.Addresses(s.Addresses) {
		p.Row("  "+l.Label, l.Value)
	}
	showStore(p, s.Store)
	showFiring(p, s.Alerts)
	if len(s.Groups) > groupsInFull {
		p.Line("")
		render.GroupTable(p, s.Glances())
	} else {
		for _, g := range s.Groups {
			render.GroupStatus(p, g)
		}
	}
	if len(s.Volumes) > 0 {
		p.Line("")
		render.Volumes(p, s.Volumes)
		for _, v := range s.Volumes {
			if v.FirstSync != nil {
				p.Line("  first sync of %s: %s", v.Name, render.FirstSyncText(v.FirstSync))
			}
		}
	}
	if len(s.Disks) > 0 {
		p.Line("")
		render.Disks(p, s.Disks)
	} else if s.Outage != nil {
		p.Line("\ndisks: not known while the cluster does not answer")
	}
	if s.Cluster != nil && len(s.Cluster.Nodes) > 1 {
		p.Line("")
		render.Nodes(p, *s.Cluster)
	}
	if next := nextStep(s); next != "" {
		p.Line("\nnext: %s", next)
	}
}

// groupsInFull is the largest number of groups that the status shows in detail. More groups get one row each.
const groupsInFull = 3

// firingShown bounds the alerts of a status, so that it stays on one screen.
const firingShown = 3

// showFiring prints the alerts that are firing.
func showFiring(p *output.Printer, all []api.Alert) {
	for i, a := range all {
		if i == firingShown {
			p.Line("  and %d more: weir alert list", len(all)-i)
			return
		}
		p.Line("  %s %s: %s", strings.ToUpper(a.Level), a.Rule, a.Text)
	}
}

// nextStep suggests the next setup step to a new user. It returns "" when the setup is complete.
func nextStep(s api.Status) string {
	for _, g := range s.Groups {
		if e := g.Elsewhere; e != nil && (e.Holder == "" || len(s.Groups) == 1) {
			return "group " + e.From + " was " + e.Text() + "; " + e.Action()
		}
	}
	switch {
	case s.Role == api.RoleProvider:
		return ""
	case len(s.Groups) == 1 && s.Groups[0].Moved:
		return "group " + s.Groups[0].Name + " was moved: " + api.MovedAction
	case len(s.Volumes) == 0:
		return "weir volume create NAME 10G"
	case s.Outage != nil:
		return ""
	case len(s.Disks) == 0:
		return fmt.Sprintf("weir disk add %s raw /path/to/disk.img", shell.Word(s.Volumes[0].Name))
	case !slices.ContainsFunc(s.Volumes, func(v api.Volume) bool { return v.Host != (api.HostCounters{}) }):
		return fmt.Sprintf("no host has used a volume since the start; weir volume attach %s says how", shell.Word(s.Volumes[0].Name))
	}
	return ""
}

// showStore prints the storage usage of a provider node.
func showStore(p *output.Printer, s *api.Store) {
	if s == nil {
		return
	}
	p.Row("  store", output.USize(s.StorePackBytes)+", content "+output.USize(s.LiveBytes)+" live, "+output.USize(s.DeadBytes)+" to be freed")
	p.Row("  wire packs", output.USize(s.WirePackBytes))
	if b := s.Bucket; b != nil {
		p.Row("  bucket", b.Address+", "+output.USize(b.Bytes)+" in "+strconv.FormatUint(b.Objects, 10)+" objects, "+output.USize(b.WaitingBytes)+" waiting")
		if b.Error != "" {
			p.Row("  bucket fails", b.Error)
		}
	}
}
