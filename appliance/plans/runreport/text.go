package runreport

import (
	"fmt"
	"io"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// valueIndent aligns the further lines of a fact, such as commands, with its first line.
var valueIndent = "\n" + strings.Repeat(" ", 20)

// Text writes the report for a terminal or an email. Times are in the local time zone.
func Text(w io.Writer, run api.Run) error {
	var b strings.Builder
	section := func(title, outcome string, facts []fact) {
		fmt.Fprintf(&b, "%s: %s\n", title, outcome)
		for _, f := range facts {
			fmt.Fprintf(&b, "  %-17s %s\n", f.Name+":", strings.ReplaceAll(f.Value, "\n", valueIndent))
		}
	}

	r := newReport(run)
	section(r.Title, r.Outcome, r.Facts)
	for _, m := range r.Machines {
		b.WriteString("\n")
		section(m.Group, m.Outcome, m.Facts)
	}

	_, err := io.WriteString(w, b.String())
	return err
}
