package render

import (
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/doctor"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// Findings prints the results of checks, under the names of their services.
func Findings(p *output.Printer, all []doctor.Finding) {
	service := ""
	for _, f := range all {
		if f.Service != service {
			service = f.Service
			p.Line("%s:", service)
		}

		level := f.Level
		if level == doctor.Warning || level == doctor.Error {
			level = strings.ToUpper(level)
		}

		p.Row(level, f.Check, f.Text)

		for i, l := range api.AdviceLines(f.Action) {
			prefix := "    "
			if i == 0 {
				prefix = "do: "
			} else if l.Command {
				prefix += "  "
			}
			p.Row("", "", prefix+l.Text)
		}
	}
}
