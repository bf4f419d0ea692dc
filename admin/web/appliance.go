package web

import (
	"html/template"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noshell"
)

// applianceFunctions returns the template functions that depend on whether the daemon runs on the appliance image.
func applianceFunctions(onAppliance bool) template.FuncMap {
	if !onAppliance {
		return template.FuncMap{
			"appliance": func() bool { return false },
			"adapted":   func(text string) string { return text },
		}
	}
	return template.FuncMap{
		"appliance": func() bool { return true },
		"advice":    adviceLines,
		"adapted":   func(text string) string { return noshell.Advice("", text) },
		"way":       noshell.WayOf,
		"remote":    noshell.IsRemote,
		"commands":  func() string { return noshell.CommandsPath },
	}
}

// adviceLines splits advice for a page. The page puts its own note, with a link, below each remote command.
func adviceLines(advice string) []api.AdviceLine {
	lines := api.AdviceLines(noshell.Advice("", advice))
	return slices.DeleteFunc(lines, func(l api.AdviceLine) bool { return l.Text == noshell.RemoteNote })
}
