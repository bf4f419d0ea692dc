package web

import (
	"html/template"

	"github.com/weirstor/weir/admin/noshell"
)

// applianceFunctions returns the template functions that depend on whether the daemon runs on the
// appliance image.
func applianceFunctions(onAppliance bool) template.FuncMap {
	if !onAppliance {
		return template.FuncMap{
			"appliance": func() bool { return false },
			"adapted":   func(text string) string { return text },
		}
	}

	return template.FuncMap{
		"appliance": func() bool { return true },
		"advice":    applianceAdviceBlocks,
		"adapted":   func(text string) string { return noshell.Advice("", text) },
		"way":       noshell.WayOf,
		"remote":    noshell.IsRemote,
		"commands":  func() string { return noshell.CommandsPath },
	}
}
