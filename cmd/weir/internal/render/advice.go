package render

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
)

// Advice prints advice after a label such as " do: ". Its further sentences are aligned with the
// first, and its commands are indented below them.
func Advice(p *output.Printer, label, advice string) {
	for i, l := range api.AdviceLines(advice) {
		switch {
		case i == 0:
			p.Line("%s%s", label, l.Text)
		case l.Command:
			p.Line("%*s%s", len(label)+2, "", l.Text)
		default:
			p.Line("%*s%s", len(label), "", l.Text)
		}
	}
}
