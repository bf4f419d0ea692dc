package status

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/cmd/weir/internal/render"
	"github.com/weirstor/weir/target/shell"
)

// section is a block of lines on the status screen.
type section struct {
	lines       []string
	head        int    // header lines, which are always shown
	minLines    int    // lines after the header that are always shown
	moreCommand string // the command that shows the omitted lines
	weight      int    // share of the screen relative to other sections; 0 means 1
	whole       bool   // the lines are not truncated, because they hold commands and addresses to be copied
	omitted     int    // number of omitted lines
}

// height returns the number of lines that the section takes.
func (p *section) height() int {
	if p.omitted > 0 && len(p.lines) > 0 {
		return len(p.lines) + 1
	}
	return len(p.lines)
}

// shrink omits one more line, and reports whether it could.
func (p *section) shrink() bool {
	if len(p.lines) <= p.head+p.minLines {
		return false
	}
	p.lines = p.lines[:len(p.lines)-1]
	p.omitted++
	return true
}

// showStatusWithin fits the status into width columns and height lines. Problems come first, and
// lists are shortened.
func showStatusWithin(p *output.Printer, s api.Status, width, height int) {
	parts := statusSections(render.WithoutUnusedGroups(withoutConsequences(s)), width)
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
			if !parts[i].whole {
				l = output.Truncate(l, width)
			}
			p.Line("%s", l)
		}

		if parts[i].omitted > 0 {
			p.Line("%s", output.Truncate("  "+footer(fmt.Sprintf("and %d more", parts[i].omitted), parts[i].moreCommand), width))
		}
	}
}

// tallest returns the index of the section with the most lines to spare, or -1 if none has any.
func tallest(parts []section) int {
	best, most := -1, 0.0
	for i := range parts {
		if n := float64(len(parts[i].lines)-parts[i].head-parts[i].minLines) / float64(max(parts[i].weight, 1)); n > most {
			best, most = i, n
		}
	}
	return best
}

// statusSections returns the sections of the status in display order.
func statusSections(s api.Status, width int) []section {
	var nodes []api.Node
	if s.Cluster != nil && len(s.Cluster.Nodes) > 1 {
		nodes = sortedBy(s.Cluster.Nodes, func(n api.Node) bool { return !n.Reachable })
	}

	headline, others := notices(s)
	parts := []section{
		fixed(healthLines(s, headline, width)),
		{
			lines: renderLines(func(p *output.Printer) {
				for _, n := range others {
					p.Line("%s", noticeText(n))
				}
			}),
			minLines:    1,
			moreCommand: "weir alert list",
		},
		{lines: renderLines(func(p *output.Printer) { showSpace(p, s.Space) }), moreCommand: "weir doctor"},
		{lines: renderLines(func(p *output.Printer) {
			if s.Link.Notable() {
				p.Line("link: %s", render.LinkText(*s.Link))
			}
		}), moreCommand: "weir status"},
		firstCopiesSection(s, width),
		groupSection(s),
		{
			lines: renderLines(func(p *output.Printer) {
				for _, v := range s.Volumes {
					if v.FirstSync != nil {
						p.Line("first sync of %s: %s", v.Name, render.FirstSyncText(v.FirstSync))
					}
				}
			}),
			minLines:    0,
			moreCommand: "weir volume list",
		},
		deletedSection(s),
		volumeSection(s),
		table(len(s.Disks), "weir disk list", func(p *output.Printer) { listDisks(p, s.Disks) }),
		table(len(nodes), "weir cluster status", func(p *output.Printer) { render.Nodes(p, api.Cluster{Nodes: nodes}) }),
		conversionSection(s),
		versionSection(s),
	}

	return append(parts, fixed(adviceLines("next: ", nextAction(s), width)))
}

// firstCopiesSection shows the progress of all first copies together.
func firstCopiesSection(s api.Status, width int) section {
	if s.FirstCopies == nil {
		return section{}
	}
	return fixed(wrap(firstCopiesLabel+s.FirstCopies.Text(), width, 2))
}

const firstCopiesLabel = "first copies: "

// conversionSection is not truncated, because the end of its line names the daemon to upgrade.
func conversionSection(s api.Status) section {
	if s.Conversion == nil {
		return section{}
	}
	return section{lines: []string{s.Conversion.Text()}, whole: true, minLines: 1}
}

// versionSection says how far a rollback can go. It is left out if the screen is too small.
func versionSection(s api.Status) section {
	if s.OldestRelease == "" {
		return section{}
	}
	return section{lines: []string{fmt.Sprintf("version %s; the data needs release %s or later", s.Version, s.OldestRelease)}}
}

// deletedSection lists the deleted volumes that still take space at the provider. groupSection does
// that for a single group.
func deletedSection(s api.Status) section {
	if len(s.Groups) < 2 {
		return section{}
	}

	return section{
		moreCommand: "weir group show GROUP",
		lines: renderLines(func(p *output.Printer) {
			for _, g := range s.Groups {
				for _, v := range g.DeletedVolumes {
					p.Line("group %s: %s", g.Title(), v.Text())
				}
			}
		}),
		minLines: 1,
	}
}

// volumeSection lists the volumes, or only counts them if several groups need the space.
func volumeSection(s api.Status) section {
	if len(s.Groups) > 1 {
		return fixed([]string{footer(english.Plural(len(s.Volumes), "volume", "")+"; more", "weir volume list")})
	}
	return table(len(s.Volumes), "weir volume list", func(p *output.Printer) { listVolumes(p, s) })
}

// footer returns a count of omitted items and the command that lists them. It takes one line, so
// that the status fits on a screen.
func footer(count, command string) string { return shell.OneLine(api.Step(count, command)) }

// fixed returns a section that is never shortened.
func fixed(lines []string) section { return section{lines: lines, head: len(lines), whole: true} }

// adviceLines formats advice like render.Advice, and wraps its sentences.
func adviceLines(label, advice string, width int) (out []string) {
	for _, l := range api.AdviceLines(advice) {
		if l.Command {
			out = append(out, label+"  "+l.Text)
		} else {
			out = append(out, wrap(label+l.Text, width, 2)...)
		}
		label = strings.Repeat(" ", len(label))
	}
	return out
}

func table(rows int, rest string, show func(*output.Printer)) section {
	if rows == 0 {
		return section{}
	}
	return section{lines: renderLines(show), head: 1, minLines: 1, moreCommand: rest}
}

// healthLines returns the lines that are always shown: the state, its reason, the advice and the
// addresses.
func healthLines(s api.Status, headline api.Notice, width int) []string {
	out := []string{fmt.Sprintf("weir %s (%s): %s", s.Node, s.Role.Words(), s.Health.State)}
	out = append(out, situationLines(s, width)...)
	if s.Health.Reason != "" {
		out = append(out, wrap("  "+s.Health.Reason, width, 2)...)
	}

	out = slices.Concat(out, adviceLines("  do: ", s.Health.Action, width), headlineNotes(s, headline), operationLines(s, width))
	var where []string
	for _, l := range render.Addresses(s.Addresses) {
		where = append(where, l.Label+" "+l.Value)
	}

	out = append(out, wrap("  "+strings.Join(where, ", "), width, 2)...)
	if s.Pair != nil {
		out = append(out, wrap("  pair: "+s.Pair.Role+"; "+s.Pair.Summary(), width, 2)...)
	}
	return out
}

// groupSection shows a single group in detail, or several groups with one line each and problems
// first.
func groupSection(s api.Status) section {
	all := s.Groups
	if len(all) == 1 {
		lines := renderLines(func(p *output.Printer) { render.GroupStatus(p, all[0]) })
		problem := func(l string) bool {
			return strings.HasPrefix(l, "  error:") || strings.HasPrefix(l, "  lags") || strings.HasPrefix(l, "  do:") ||
				strings.HasPrefix(l, "    ") || strings.HasPrefix(l, "  recovery:")
		}
		return section{
			lines:       append(lines[:1:1], sortedBy(lines[1:], problem)...),
			head:        1,
			minLines:    1,
			moreCommand: "weir group show",
		}
	}

	if len(all) == 0 {
		return section{}
	}

	return section{
		lines:       renderLines(func(p *output.Printer) { render.GroupTable(p, s.Glances()) }),
		head:        2,
		minLines:    1,
		moreCommand: "weir group list",
		weight:      3,
	}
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

// sortedBy returns a copy of list, stably sorted so that the items that satisfy first come first.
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

// nextAction returns the most urgent action for the operator, unless the health, the situation or a
// failback already shows one.
func nextAction(s api.Status) string {
	if s.Health.Action != "" || hasSiteStep(s) || len(s.Failbacks) > 0 {
		return ""
	}

	cutover := cutoverAdvice(s)
	for _, a := range s.Alerts {
		coveredByCutover := a.Rule == api.RuleUnprotected && cutover != ""
		if a.Action != "" && !a.Clearing && !coveredByCutover {
			return a.Action
		}
	}

	if cutover != "" {
		return cutover
	}

	if all := s.Glances(); len(all) > 1 && all[0].Standing == api.NeedsPerson {
		return api.Step(all[0].Why+"; for details", "weir group show "+shell.Word(s.NameOf(all[0].Group)))
	}

	for _, g := range s.Groups {
		if g.BottleneckAction != "" {
			return g.BottleneckAction
		}
	}

	return cmp.Or(nextStep(s), "nothing needs attention")
}

// wrap breaks text at spaces into at most the given number of lines, and truncates the last one.
func wrap(text string, width, lines int) []string {
	indent := text[:len(text)-len(strings.TrimLeft(text, " "))]
	out := []string{indent}
	empty := true
	for _, w := range strings.Fields(shell.OneLine(text)) {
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

// renderLines returns the output of show as lines.
func renderLines(show func(*output.Printer)) []string {
	var b bytes.Buffer
	_ = output.Text(&b, show) // writing to memory cannot fail
	text := strings.Trim(b.String(), "\n")
	if text == "" {
		return nil
	}
	return strings.Split(text, "\n")
}
