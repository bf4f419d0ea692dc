package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

func groupCommand() *cobra.Command {
	r := &remote{}
	c := &cobra.Command{
		Use: "group", Short: "Consistency groups: show, lag, mode, throttle, limit, objective, quota, lock, restore, takeover, overwrite",
		Long: "A group becomes read-only when its history and the cluster's have parted: another gateway has taken it, the\n" +
			"gateway's folder is new or from a backup, or the cluster is another one. Then an operator decides:\n\n" +
			"  restore    the cluster is right: the gateway is filled from the cluster's newest point; what it had stays on\n" +
			"             the gateway as a branch, which is never sent\n" +
			"  takeover   both have the same: the group is taken from the gateway that has it now\n" +
			"  overwrite  the gateway is right: its content becomes the next point; the point before stays, as a named one\n\n" +
			"The gateway starts anew with the decision; connections of hosts end.",
	}
	r.flags(c)
	c.AddCommand(
		&cobra.Command{Use: "show [GROUP]", Short: "Show groups, what can be decided, and branches", Args: cobra.MaximumNArgs(1),
			RunE: calling(r, showingGroups, func(p *printer, l []api.Group) {
				for _, g := range l {
					showDecidable(p, g)
				}
			})},
		groupMode(r),
		groupThrottle(r),
		groupLimit(r),
		groupObjective(r),
		groupQuota(r),
		groupGrant(r),
		groupLock(r),
		groupLag(r),
		groupRestore(r),
		groupAct(r, api.ActTakeover, "Take the group from the gateway that has it; the histories must be the same"),
		groupAct(r, api.ActOverwrite, "Make this gateway's content the cluster's next point"),
	)
	return c
}

func showingGroups(c *cobra.Command, d *client.Client, args []string) ([]api.Group, error) {
	st, err := d.Status(c.Context())
	if err != nil || len(args) == 0 {
		return st.Groups, err
	}
	l := slices.DeleteFunc(st.Groups, func(g api.Group) bool { return g.Name != args[0] && g.FullName() != args[0] && g.ID != args[0] })
	if len(l) == 0 {
		err = fmt.Errorf("%w: group %q", api.ErrNotFound, args[0])
	}
	return l, err
}

func showDecidable(p *printer, g api.Group) {
	p.row("group", g.Name, g.ID)
	p.row("replication", g.Replication, g.Error)
	p.row("committed", g.Committed.End, g.Committed.Timeline)
	if g.Gateway != nil {
		p.row("contact", g.ContactText())
	} else {
		showMode(p, g.Mode)
	}
	if g.Quota != nil {
		p.row("quota", quotaText(*g.Quota))
	}
	if g.Kept != nil {
		p.row("points", "back to "+when(g.Kept.Oldest), g.Kept.LockText())
		if g.Kept.Note != "" {
			p.row("retention", g.Kept.Note)
		}
	}
	if len(g.Choices) > 0 {
		p.row("to decide", "weir group "+strings.Join(g.Choices, " | "))
	}
	for _, b := range g.Branches {
		p.row("branch", when(b.At), b.Path, b.Reason)
	}
}
