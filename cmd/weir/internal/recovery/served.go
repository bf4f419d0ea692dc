package recovery

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

func showServed(p *output.Printer, f api.Failover) {
	s := *f.Served
	p.Line("group %s is served by gateway %s as group %s, from %s", s.Home, s.Gateway, s.Group, pointText(f.Point))
	if f.Newest.Digest != "" {
		p.Line("  left out: the points up to %s, which stay at the provider", pointText(f.Newest))
	}
	if f.Live == nil || !f.Live.Planned {
		p.Line("  lost: %s", lossText(f))
	}

	showUnreadable(p, f)
	showServedWarnings(p, s)
	p.Line("")
	showHostSteps(p, s.Volumes)
	render.Advice(p, "", api.Step("to bring the volumes home later, run on this node", s.FailbackCommand()))
}

func showServedWarnings(p *output.Printer, s api.Served) {
	for _, text := range s.Warnings {
		render.Advice(p, "  ", text)
	}
}

// showHostSteps prints how each kind of host attaches the volumes.
func showHostSteps(p *output.Printer, volumes []api.ServedVolume) {
	if len(volumes) > 0 {
		p.Line("%s\n", api.DetachFirstAdvice)
	}

	for _, v := range volumes {
		p.Line("to remove the old attachment of volume %s:", v.Name)
		for _, old := range hostconfig.DetachOutdatedVolume(v) {
			showRecipe(p, old.On, old.Detach)
		}

		p.Line("\nto attach volume %s:", v.Name)
		for _, recipe := range hostconfig.AttachServedVolume(v).Steps {
			showRecipe(p, recipe.On, recipe.Lines)
			if len(recipe.Mount) > 0 {
				showRecipe(p, "  To mount its file system:", recipe.Mount)
			}
		}

		if len(v.Access.Users) > 0 {
			render.Advice(p, "  ", api.Step("if the CHAP secret was lost, write a new one of 12 to 16 characters into its file, and run this at the gateway "+
				"that serves the volume; it removes any other CHAP users",
				newSecretCommand(v)))
		}

		p.Line("")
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

func showRecipe(p *output.Printer, on string, lines []string) {
	p.Line("  %s", on)
	for _, line := range lines {
		p.Line("      %s", line)
	}
}
