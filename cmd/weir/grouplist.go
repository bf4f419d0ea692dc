package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func groupList(r *remote) *cobra.Command {
	var st api.Status
	return &cobra.Command{Use: "list", Short: "List groups: first those that need you, are moving, or lag", Args: cobra.NoArgs,
		RunE: calling(r, func(c *cobra.Command, d *client.Client, _ []string) (_ []api.Group, err error) {
			st, err = d.Status(c.Context())
			return st.Groups, err
		}, func(p *printer, _ []api.Group) { showGlances(p, st.Glances()) })}
}

// showGlances writes a line that counts the groups, and their table.
func showGlances(p *printer, all []api.Glance) {
	if len(all) == 0 {
		p.line("no group yet; gateways bring theirs")
		return
	}
	count := map[api.Standing]int{}
	for _, g := range all {
		count[g.Standing]++
	}
	var sums []string
	for _, s := range api.Standings() {
		if count[s] > 0 {
			sums = append(sums, fmt.Sprintf("%s: %d", s, count[s]))
		}
	}
	p.line("%s; %s", english.Plural(len(all), "group", ""), strings.Join(sums, ", "))
	p.row("GROUP", "STATE", "LAG", "VOLUMES", "OLDEST", "WHY")
	for _, g := range all {
		late := lag(g.LagSeconds)
		if g.LagUnknown {
			late = "not known"
		}
		p.row(cmp.Or(g.FullName(), g.ID), g.Standing, late, len(g.Volumes), oldest(g.Kept), orDash(g.Why))
	}
}

// oldest is the age of the oldest point that a group's rule has kept.
func oldest(k *api.Kept) string {
	if k == nil || k.Oldest.IsZero() {
		return "-"
	}
	return strings.TrimSuffix(humanize.Time(k.Oldest), " ago")
}
