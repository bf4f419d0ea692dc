package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func statusCommand() *cobra.Command {
	r := &remote{}
	var check bool
	c := &cobra.Command{
		Use:   "status",
		Short: "The whole system on one screen",
		Args:  cobra.NoArgs,
		RunE: func(c *cobra.Command, args []string) error {
			var health api.Health
			width, height, fits := screenOf(c.OutOrStdout())
			err := calling(r, func(c *cobra.Command, d *client.Client, _ []string) (api.Status, error) {
				s, err := d.Status(c.Context())
				health = s.Health
				return s, err
			}, func(p *printer, s api.Status) {
				if fits {
					showStatusWithin(p, s, width, height-1)
				} else {
					showStatus(p, s)
				}
			})(c, args)
			if err == nil && check && health.State != api.HealthOK {
				err = fmt.Errorf("%w: %s", errUnhealthy, strings.TrimSuffix(health.State+": "+health.Reason, ": "))
			}
			return err
		},
	}
	r.flags(c)
	c.Flags().BoolVar(&check, "check", false, "exit with 9 unless the state is ok")
	return c
}

func showStatus(p *printer, s api.Status) {
	p.line("weir %s (%s): %s", s.Node, s.Role.Words(), s.Health.State)
	if s.Health.Reason != "" {
		p.line("  %s", s.Health.Reason)
	}
	if s.Health.Action != "" {
		p.line("  do: %s", s.Health.Action)
	}
	for _, l := range listening(s.Addresses) {
		p.row("  "+l.what, l.where)
	}
	showStore(p, s.Store)
	showFiring(p, s.Alerts)
	if len(s.Groups) > groupsInFull {
		p.line("")
		showGlances(p, s.Glances())
	} else {
		for _, g := range s.Groups {
			showGroup(p, g)
		}
	}
	if len(s.Volumes) > 0 {
		p.line("")
		showVolumes(p, s.Volumes)
		for _, v := range s.Volumes {
			if v.FirstSync != nil {
				p.line("  first sync of %s: %s", v.Name, firstSync(v.FirstSync))
			}
		}
	}
	if len(s.Disks) > 0 {
		p.line("")
		showDisks(p, s.Disks)
	} else if s.Outage != nil {
		p.line("\ndisks: not known while the cluster does not answer")
	}
	if s.Cluster != nil && len(s.Cluster.Nodes) > 1 {
		p.line("")
		showNodes(p, *s.Cluster)
	}
	if next := nextStep(s); next != "" {
		p.line("\nnext: %s", next)
	}
}

// groupsInFull is how many groups a status describes; more get a row each.
const groupsInFull = 3

// firingShown bounds the alerts of a status, so that it stays on one screen.
const firingShown = 3

// showFiring shows what is wrong now.
func showFiring(p *printer, all []api.Alert) {
	for i, a := range all {
		if i == firingShown {
			p.line("  and %d more: weir alert list", len(all)-i)
			return
		}
		p.line("  %s %s: %s", strings.ToUpper(a.Level), a.Rule, a.Text)
	}
}

// nextStep says what a newcomer does next; "" when everything is set up.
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
		return fmt.Sprintf("weir disk add %s raw /path/to/disk.img", s.Volumes[0].Name)
	case !slices.ContainsFunc(s.Volumes, func(v api.Volume) bool { return v.Host != (api.HostCounters{}) }):
		return fmt.Sprintf("no host has used a volume since the start; weir volume attach %s says how", s.Volumes[0].Name)
	}
	return ""
}
