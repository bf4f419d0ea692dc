package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// errUnhealthy says that the system is reached and not well.
var errUnhealthy = errors.New("not healthy")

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

func showGroup(p *printer, g api.Group) {
	p.line("\ngroup %s: replication %s, point %d, lag %s", g.FullName(), g.Replication, g.Committed.End, groupLagText(g))
	if g.Gateway != nil {
		p.line("  %s", g.ContactText())
	} else {
		p.line("  waiting %d epochs (%s), log %s of %s", g.Pending.Epochs, waitingText(g), size(g.Log.UsedBytes), size(g.Log.BudgetBytes))
	}
	if g.Elsewhere != nil {
		p.line("  %s", g.Elsewhere.Text())
	}
	if text := catchingUp(g); text != "" {
		p.line("  %s", text)
	}
	if g.Limit != nil {
		p.line("  %s", limitText(g.Limit))
	}
	showKept(p, g.Kept)
	if g.Quota != nil && g.Quota.Bytes > 0 {
		p.line("  quota: %s", quotaText(*g.Quota))
	}
	if g.CutOff {
		p.line("  %s", g.ExposureText())
	} else if g.Bottleneck != "" {
		p.line("  lags because of %s: %s", g.Bottleneck, g.BottleneckText)
		p.line("  do: %s", g.BottleneckAction)
	}
	if g.Wire.HostBytes > 0 && g.Wire.SentBytes > 0 && !g.CutOff {
		p.line("  hosts wrote %s, the wire carried %s (%.1f : 1)", usize(g.Wire.HostBytes), usize(g.Wire.SentBytes),
			float64(g.Wire.HostBytes)/float64(g.Wire.SentBytes))
	}
	if g.Error != "" && !g.CutOff && g.Elsewhere == nil {
		p.line("  error: %s", g.Error)
	}
}

// catchingUp says how fast a group that lags comes nearer; "" when there is nothing to tell.
func catchingUp(g api.Group) string {
	r := g.Rates
	var out []string
	if r.Overflow {
		out = append(out, "overflow: the log ran full, the next point has everything since")
	}
	if r.DirtyingBytes >= 1 {
		out = append(out, fmt.Sprintf("hosts write %s/s", size(int64(r.DirtyingBytes))))
	}
	if r.DrainingBytes >= 1 && g.Pending.Bytes > 0 && !g.CutOff {
		out = append(out, fmt.Sprintf("up to %s/s can be committed", size(int64(r.DrainingBytes))))
	}
	if r.Throttle {
		out = append(out, "hosts are slowed down while it lags")
	}
	if g.Log.NoSpace != "" {
		out = append(out, "no room on the disk")
	}
	return strings.Join(out, ", ")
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

// groupLagText is the lag of a group, with what it does not cover.
func groupLagText(g api.Group) string {
	switch {
	case g.LagUnknown:
		return "not known"
	case g.StalledDisks > 0:
		return lag(g.LagSeconds) + " to the cluster, but " + english.Plural(g.StalledDisks, "disk does", "disks do") + " not follow"
	}
	return lag(g.LagSeconds)
}

// waitingText is how much of a group waits at its gateway. What has left the log in an overflow is not counted.
func waitingText(g api.Group) string {
	switch {
	case g.Gateway != nil:
		return "-"
	case g.Rates.Overflow:
		return "more than " + size(g.Pending.Bytes)
	}
	return size(g.Pending.Bytes)
}
