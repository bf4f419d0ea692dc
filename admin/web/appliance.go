package web

import "html/template"

// applianceFunctions returns the template functions that depend on whether the daemon runs on the appliance image.
func applianceFunctions(onAppliance bool) template.FuncMap {
	return template.FuncMap{"appliance": func() bool { return onAppliance }}
}
