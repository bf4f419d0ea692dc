package render

import (
	"strings"

	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// Recipes prints the steps for a host, with a blank line between two recipes.
func Recipes(p *output.Printer, recipes []recipe.Recipe) {
	for i, r := range recipes {
		if i > 0 {
			p.Line("")
		}

		if len(recipes) > 1 || len(r.Volumes) > 1 {
			p.Line("%s (%s)", r.Heading, strings.Join(r.Volumes, ", "))
		} else {
			p.Line("%s", r.Heading)
		}

		for _, note := range r.Notes {
			p.Line("  %s", note)
		}

		for _, block := range r.Blocks {
			p.Line("  %s:", block.Text)
			for _, line := range block.Lines {
				p.Line("    %s", line)
			}
		}
	}
}
