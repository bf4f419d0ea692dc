package recovery

import (
	"maps"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// showServed describes groups that gateways of the standby site serve. It has one line for each
// volume, and every step once.
func showServed(p *output.Printer, list []api.Failover) {
	var groups []api.Served
	p.Row("VOLUME", "SERVED BY", "DATA AS OF", "LOST")
	for _, f := range list {
		groups = append(groups, *f.Served)
		for _, v := range f.Served.Volumes {
			p.Row(v.Name, f.Served.Gateway, pointText(f.Point), servedLoss(f))
		}
	}

	for _, f := range list {
		f.Name = f.Served.Home
		showUnreadable(p, f)
	}
	showServedWarnings(p, groups...)

	p.Line("")
	showHostSteps(p, groups)
	if slices.ContainsFunc(list, func(f api.Failover) bool { return !wasCutOver(f) }) {
		showSecretSteps(p, groups)
	}

	var finish []string
	for _, f := range list {
		home, _, _ := strings.Cut(f.Served.Home, "/")
		if command := api.FinishCommand(home); wasCutOver(f) && !slices.Contains(finish, command) {
			finish = append(finish, command)
		}
	}
	if len(finish) > 0 {
		render.Advice(p, "", api.Step("to keep the volumes here for good, run", finish...))
	}
	render.Advice(p, "", api.Step("to bring the volumes home later, run", failbackCommands(groups)...))
}

func wasCutOver(f api.Failover) bool { return f.Live != nil && f.Live.Planned }

// servedLoss says which writes the volumes of a served group lack.
func servedLoss(f api.Failover) string {
	switch {
	case wasCutOver(f):
		return "nothing"
	case f.Newest.Digest != "":
		return "everything later; the points up to " + pointText(f.Newest) + " stay at the provider"
	}
	return lossText(f)
}

// showServedWarnings prints a warning that several groups share only once.
func showServedWarnings(p *output.Printer, groups ...api.Served) {
	var shown []string
	for _, g := range groups {
		for _, text := range g.Warnings {
			if !slices.Contains(shown, text) {
				shown = append(shown, text)
				render.Advice(p, "  ", text)
			}
		}
	}
}

// showHostSteps refers to the commands that move each host to the gateway that serves its volumes.
func showHostSteps(p *output.Printer, groups []api.Served) {
	p.Line("The volumes get recovery points again, and have the same WWNs, access rules and secrets as at home.")
	p.Line("Each host must remove its old attachment first. A reboot is not enough, because it would log in there again.")

	forEachGateway(groups, func(gateway string, volumes []api.ServedVolume) {
		var names []string
		for _, v := range volumes {
			names = append(names, v.Name)
		}
		render.Advice(p, "", api.Step("to print the steps for the hosts, run on "+gateway, recipe.Command(recipe.Replace, names...)))
	})
}

// showSecretSteps says how to replace the CHAP secrets that were lost with the home site.
func showSecretSteps(p *output.Printer, groups []api.Served) {
	forEachGateway(groups, func(gateway string, volumes []api.ServedVolume) {
		var commands []string
		for _, v := range volumes {
			if len(v.Access.Users) > 0 {
				commands = append(commands, newSecretCommand(v))
			}
		}

		if len(commands) > 0 {
			render.Advice(p, "", api.Step("to replace a lost CHAP secret and any other CHAP users, "+
				"write 12 to 16 characters into its file, and run on "+gateway, commands...))
		}
	})
}

// forEachGateway calls do for each serving gateway, in the order of their names.
func forEachGateway(groups []api.Served, do func(gateway string, volumes []api.ServedVolume)) {
	volumes := map[string][]api.ServedVolume{}
	for _, g := range groups {
		volumes[g.Gateway] = append(volumes[g.Gateway], g.Volumes...)
	}
	for _, gateway := range slices.Sorted(maps.Keys(volumes)) {
		do(gateway, volumes[gateway])
	}
}

// newSecretCommand returns the command that replaces the CHAP users of a volume with the one that
// the instructions name.
func newSecretCommand(v api.ServedVolume) string {
	user := v.Access.Users[0]
	entry := user.Name
	if user.ReadOnly {
		entry += ",ro"
	}
	return shell.Join("weir", "volume", "access", "set", v.Name, "--user", entry+"="+user.Name+".secret")
}

// failbackCommands returns one command for each home gateway. It names the group if there is only
// one.
func failbackCommands(groups []api.Served) (commands []string) {
	byHome := map[string][]api.Served{}
	for _, g := range groups {
		home, _, _ := strings.Cut(g.Home, "/")
		byHome[home] = append(byHome[home], g)
	}

	for _, home := range slices.Sorted(maps.Keys(byHome)) {
		command := "weir failback " + shell.Word(home)
		if of := byHome[home]; len(of) == 1 {
			command = of[0].FailbackCommand()
		}
		commands = append(commands, command)
	}
	return commands
}
