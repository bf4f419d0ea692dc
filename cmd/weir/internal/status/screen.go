package status

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/shell"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
)

// section is one part of the status on a screen.
type section struct {
	lines       []string
	head        int    // lines that stay, such as the names of columns
	minLines    int    // lines below them that stay
	moreCommand string // command that shows what is left out
	weight      int    // it keeps so many times the lines of other parts; 0: 1
	omitted     int    // lines that are left out
}

// height is how many lines the part takes.
func (p *section) height() int {
	if p.omitted > 0 && len(p.lines) > 0 {
		return len(p.lines) + 1
	}
	return len(p.lines)
}

// shrink leaves out one line more, and reports whether that was possible.
func (p *section) shrink() bool {
	if len(p.lines) <= p.head+p.minLines {
		return false
	}
	p.lines = p.lines[:len(p.lines)-1]
	p.omitted++
	return true
}

// showStatusWithin shows the status in so many columns and lines: what is wrong first, of lists what fits.
func showStatusWithin(p *output.Printer, s api.Status, width, height int) {
	parts := statusSections(s, width)
	total := func() (n int) {
		for i := range parts {
			n += parts[i].height()
		}
		return n
	}
	for total() > height {
		i := tallest(parts)
		if i < 0 || !parts[i].shrink() {
			break
		}
	}
	gaps := height - total()
	for i := range parts {
		if len(parts[i].lines) == 0 {
			continue
		}
		if i > 0 && gaps > 0 {
			p.Line("")
			gaps--
		}
		for _, l := range parts[i].lines {
			p.Line("%s", output.Truncate(l, width))
		}
		if parts[i].omitted > 0 {
			p.Line("%s", output.Truncate(fmt.Sprintf("  and %d more: %s", parts[i].omitted, parts[i].moreCommand), width))
		}
	}
}

// tallest returns the part that has the most lines which can be left out; -1: there is none.
func tallest(parts []section) int {
	best, most := -1, 0.0
	for i := range parts {
		if n := float64(len(parts[i].lines)-parts[i].head-parts[i].minLines) / float64(max(parts[i].weight, 1)); n > most {
			best, most = i, n
		}
	}
	return best
}

// statusSections are the parts of the status, in their order.
func statusSections(s api.Status, width int) []section {
	var nodes []api.Node
	if s.Cluster != nil && len(s.Cluster.Nodes) > 1 {
		nodes = sortedBy(s.Cluster.Nodes, func(n api.Node) bool { return !n.Reachable })
	}
	parts := []section{
		fixed(healthLines(s, width)),
		{lines: renderLines(func(p *output.Printer) {
			for _, a := range s.Alerts {
				p.Line("%s %s: %s", strings.ToUpper(a.Level), a.Rule, a.Text)
			}
		}), minLines: 1, moreCommand: "weir alert list"},
		groupSection(s),
		{lines: renderLines(func(p *output.Printer) {
			for _, v := range s.Volumes {
				if v.FirstSync != nil {
					p.Line("first sync of %s: %s", v.Name, render.FirstSyncText(v.FirstSync))
				}
			}
		}), minLines: 0, moreCommand: "weir volume list"},
		volumeSection(s),
		table(len(s.Disks), "weir disk list", func(p *output.Printer) { listDisks(p, s.Disks) }),
		table(len(nodes), "weir cluster status", func(p *output.Printer) { render.Nodes(p, api.Cluster{Nodes: nodes}) }),
	}
	return append(parts, fixed(wrap("next: "+nextAction(s), width, 2)))
}

// volumeSection leaves the screen to the groups where there are several.
func volumeSection(s api.Status) section {
	if len(s.Groups) > 1 {
		return fixed([]string{english.Plural(len(s.Volumes), "volume", "") + "; more: weir volume list"})
	}
	return table(len(s.Volumes), "weir volume list", func(p *output.Printer) { render.Volumes(p, s.Volumes) })
}

// fixed is a part of which nothing is left out.
func fixed(lines []string) section { return section{lines: lines, head: len(lines)} }

func table(rows int, rest string, show func(*output.Printer)) section {
	if rows == 0 {
		return section{}
	}
	return section{lines: renderLines(show), head: 1, minLines: 1, moreCommand: rest}
}

// healthLines are what cannot be left out: how the system is, why, what to do, and where it is.
func healthLines(s api.Status, width int) []string {
	out := []string{fmt.Sprintf("weir %s (%s): %s", s.Node, s.Role.Words(), s.Health.State)}
	if s.Health.Reason != "" {
		out = append(out, wrap("  "+s.Health.Reason, width, 2)...)
	}
	if s.Health.Action != "" {
		out = append(out, wrap("  do: "+s.Health.Action, width, 2)...)
	}
	var where []string
	for _, l := range render.Addresses(s.Addresses) {
		where = append(where, l.Label+" "+l.Value)
	}
	return append(out, wrap("  "+strings.Join(where, ", "), width, 2)...)
}

// groupSection shows one group as it is, of several one line each, those with a problem first.
func groupSection(s api.Status) section {
	all := s.Groups
	if len(all) == 1 {
		lines := renderLines(func(p *output.Printer) { render.GroupStatus(p, all[0]) })
		problem := func(l string) bool {
			return strings.HasPrefix(l, "  error:") || strings.HasPrefix(l, "  lags") || strings.HasPrefix(l, "  do:")
		}
		return section{lines: append(lines[:1:1], sortedBy(lines[1:], problem)...), head: 1, minLines: 1, moreCommand: "weir group show"}
	}
	if len(all) == 0 {
		return section{}
	}
	return section{lines: renderLines(func(p *output.Printer) { render.GroupTable(p, s.Glances()) }), head: 2, minLines: 1, moreCommand: "weir group list", weight: 3}
}

// listDisks shows one line per disk, those with a problem first.
func listDisks(p *output.Printer, all []api.Disk) {
	p.Row("DISK", "VOLUME", "STATE", "POINT", "PLACE")
	for _, d := range sortedBy(all, func(d api.Disk) bool { return d.Error != "" || len(d.Conflict) > 0 }) {
		state := d.State
		if d.Behind {
			state += ", lagging"
		}
		p.Row(d.Kind, d.Volume, cmp.Or(strings.TrimSuffix(state+": "+d.Error, ": "), "-"), d.Point.End, d.Node+":"+d.Place)
	}
}

// sortedBy returns list with those first for which first is true; the order stays otherwise.
func sortedBy[T any](list []T, first func(T) bool) []T {
	out := slices.Clone(list)
	slices.SortStableFunc(out, func(a, b T) int {
		switch {
		case first(a) == first(b):
			return 0
		case first(a):
			return -1
		}
		return 1
	})
	return out
}

// nextAction says what the system needs from a person, the most urgent first.
func nextAction(s api.Status) string {
	for _, g := range s.Groups {
		if len(g.Choices) > 0 && !g.Moved && g.Elsewhere == nil {
			return "decide about group " + g.Name + ": weir group show" + api.GroupArgument(g.Name)
		}
	}
	if s.Health.Action != "" {
		return s.Health.Action
	}
	for _, a := range s.Alerts {
		if a.Action != "" {
			return a.Action
		}
	}
	if all := s.Glances(); len(all) > 1 && all[0].Standing == api.NeedsPerson {
		return all[0].Why + ": weir group show " + shell.Word(s.NameOf(all[0].Group))
	}
	for _, g := range s.Groups {
		if g.BottleneckAction != "" {
			return g.BottleneckAction
		}
	}
	if next := nextStep(s); next != "" {
		return next
	}
	return "nothing needs you; weir status --watch follows it"
}

// wrap breaks text between words into lines of so many columns; it is cut off after the last line.
func wrap(text string, width, lines int) []string {
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	out := []string{indent}
	empty := true
	for _, w := range strings.Fields(text) {
		at := &out[len(out)-1]
		switch {
		case empty:
			*at += w
		case len([]rune(*at))+1+len([]rune(w)) <= width || len(out) == lines:
			*at += " " + w
		default:
			out = append(out, indent+"  "+w)
		}
		empty = false
	}
	if empty {
		return nil
	}
	for i := range out {
		out[i] = output.Truncate(out[i], width)
	}
	return out
}

// renderLines returns the lines that show writes, columns aligned.
func renderLines(show func(*output.Printer)) []string {
	var b bytes.Buffer
	_ = output.Text(&b, show) // writing to memory cannot fail
	text := strings.Trim(b.String(), "\n")
	if text == "" {
		return nil
	}
	return strings.Split(text, "\n")
}
