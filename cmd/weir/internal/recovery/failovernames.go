package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/cli"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/cmd/weir/internal/lookup"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// withNames lets weir failover, whose flags fill in, accept the names of plans and volumes.
func withNames(r *cli.Remote, c *cobra.Command, in *api.FailoverGroupsRequest) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 || c.Flags().Changed("plan") {
			return run(c, args)
		}

		var st api.Status
		_ = r.Do(func(d *client.Client) (err error) { // the failover's own request reports a failure
			st, err = d.Status(c.Context())
			return err
		})

		if st.Role != api.RoleProvider {
			return run(c, args)
		}

		names, err := resolveNames(st, args, in.Serve)
		if err != nil {
			return err
		}

		for _, note := range names.notes {
			r.Warn(c, "note: "+output.Escape(note, "\n"))
		}

		if names.plan != "" {
			if err := c.Flags().Set("plan", names.plan); err != nil {
				return err
			}
			return run(c, nil)
		}

		if err := run(c, names.args); err != nil || r.JSON || in.Serve {
			return err
		}

		commands := planCommands(st.Plans, names.groups)
		if len(commands) == 0 {
			return nil
		}

		for i := range commands {
			if in.At != "" {
				commands[i] += " --at " + shell.Word(in.At)
			}
		}

		return output.Text(c.OutOrStdout(), func(p *output.Printer) {
			p.Line("")
			render.Advice(p, "", api.Step("this command starts nothing; to have the recovery plan start the machines and serve the volumes, run", commands...))
		})
	}

	return c
}

// failoverNames is the meaning of the arguments of weir failover: either a plan or groups.
type failoverNames struct {
	plan   string
	args   []string // as the node accepts them
	groups []api.Group
	notes  []string // other meanings of the names
}

// resolveNames replaces the names of volumes and plans. The name of a gateway, a machine or a group
// keeps that meaning, because scripts depend on it.
func resolveNames(st api.Status, args []string, serve bool) (out failoverNames, _ error) {
	for _, arg := range args {
		name, _, hasPoint := strings.Cut(arg, "@")
		if groups := selectedAtNode(st, name); len(groups) > 0 {
			out.args = append(out.args, arg)
			out.groups = append(out.groups, groups...)
			for _, other := range lookup.Meanings(st, name) {
				if !slices.ContainsFunc(groups, func(g api.Group) bool { return g.ID == other.Group.ID }) {
					out.notes = append(out.notes, fmt.Sprintf("%q is taken as the name of a gateway or machine; write %s", name, other.Choice(st)))
				}
			}
			continue
		}

		target, err := lookup.Resolve(st, name)
		switch {
		case errors.Is(err, api.ErrNotFound): // the node may know more than its last status
			out.args = append(out.args, arg)
		case err != nil:
			return out, err
		case target.Plan != "" && (len(args) > 1 || hasPoint):
			return out, fmt.Errorf("%w: %s is a recovery plan, so name nothing else, and choose its points with --at", exit.ErrUsage, name)
		case target.Plan != "":
			out.plan = target.Plan
		case target.Group.Home() != "" && !serve: // a failover would take it from the standby site's gateway
			return out, api.Advise(fmt.Errorf("%w: %s is already served by gateway %s", api.ErrConflict, name, target.Group.Gateway.Name),
				"%s", api.Step("to see what each host must do", api.ServeCommand(name)))
		default:
			out.args = append(out.args, target.Group.ID+arg[len(name):])
			out.groups = append(out.groups, target.Group)
			if g := target.Group; target.Volume != "" && len(g.Volumes) > 1 {
				out.notes = append(out.notes, fmt.Sprintf("all volumes of group %s fail over together: %s", g.FullName(), api.ShortList(g.Volumes, 8)))
			}
		}
	}

	if serve {
		out.notes = append(out.notes, cutOverNotes(st, args, out)...)
	}
	return out, nil
}

// cutOverNotes names the groups that --serve leaves out of a whole gateway, because a machine may
// need the disks of their cutover. If it would serve nothing else, the node's refusal names them.
func cutOverNotes(st api.Status, args []string, names failoverNames) (notes []string) {
	for _, gateway := range args {
		var commands, volumes []string
		servesOthers := false
		for _, g := range selectedAtNode(st, gateway) {
			e := g.Elsewhere
			isCutOver := e != nil && !e.FailedOver && g.Gateway != nil && g.Gateway.Name == gateway
			isNamed := slices.Contains(names.args, g.ID) || slices.Contains(names.args, g.FullName())
			switch {
			case !isCutOver || isNamed:
				servesOthers = servesOthers || (g.Attached() && len(g.Volumes) > 0)
			case e.Servable() && !g.Gateway.Retired:
				commands = append(commands, api.MoveCommand(g.FullName()))
				volumes = append(volumes, g.Volumes...)
			}
		}

		if len(commands) > 0 && servesOthers {
			text := "volumes that were cut over are served only if you name their group, so this command leaves out " +
				api.ShortList(volumes, 8) + "; to serve those too, run"
			notes = append(notes, api.Step(text, commands...))
		}
	}
	return notes
}

// selectedAtNode returns the groups that a node itself finds by a name.
func selectedAtNode(st api.Status, name string) []api.Group {
	ofGateway := slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool {
		return !strings.HasPrefix(g.FullName(), name+"/") && !strings.HasPrefix(g.Home(), name+"/")
	})
	if len(ofGateway) > 0 {
		return ofGateway
	}
	return slices.DeleteFunc(slices.Clone(st.Groups), func(g api.Group) bool {
		return name == "" || !slices.Contains([]string{g.ID, g.FullName(), g.Machine, g.VMName}, name)
	})
}

// planCommands returns the failovers of the plans that have one of the groups, each limited to
// those groups.
func planCommands(plans []api.PlanSummary, groups []api.Group) (commands []string) {
	for _, plan := range plans {
		var names []string
		for _, g := range groups {
			if name, _ := api.PlanOf(plans, g.ID); name == plan.Name {
				names = append(names, cmp.Or(g.Machine, g.FullName()))
			}
		}

		switch len(names) {
		case 0:
		case len(plan.Groups):
			commands = append(commands, plan.FailoverCommand())
		default:
			commands = append(commands, plan.FailoverCommand()+api.Selection{Machines: strings.Join(names, ",")}.Flags())
		}
	}

	return commands
}
