package main

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// manPagesCommand returns the hidden command with which the package's build writes the man pages.
// It is not a stable interface. The generator cobra/doc would read the help as Markdown, print a
// switch as --json[=false], and leave out the hidden commands and the names of the flags' values.
func manPagesCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "__man DIR DATE",
		Hidden: true,
		Args:   cobra.ExactArgs(2),
		RunE:   func(c *cobra.Command, args []string) error { return writeManPages(c.Root(), args[0], args[1]) },
	}
}

// writeManPages writes weir.1, and one page for each top-level command, which also describes its
// subcommands.
func writeManPages(root *cobra.Command, dir, date string) error {
	index := newManPage(root, date)
	index.macro("SH", "COMMANDS")

	for _, task := range tasksOf(root) {
		index.macro("SS", task.title)
		for _, c := range task.commands {
			page := newManPage(c, date)
			page.subcommands(c)
			page.section("SEE ALSO", "weir(1)")
			if err := page.save(dir); err != nil {
				return err
			}
			index.item(page.name+"(1)", c.Short)
		}
	}

	index.section("EXIT STATUS", exit.Help)
	index.section("SEE ALSO", manualHelp)
	return index.save(dir)
}

// manPage builds a page in the format of groff_man(7).
type manPage struct {
	name   string
	source strings.Builder
}

// roffEscaper keeps characters from being interpreted, or replaced with typographic ones that
// cannot be pasted into a shell.
var roffEscaper = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, `"`, `\(dq`, "`", `\(ga`, "~", `\(ti`, "^", `\(ha`)

// newManPage starts a page with the description of c itself.
func newManPage(c *cobra.Command, date string) *manPage {
	p := &manPage{name: strings.ReplaceAll(c.CommandPath(), " ", "-")}
	fmt.Fprintf(&p.source, ".TH %s 1 %s \"Weir %s\"\n.nh\n.ad l\n", strings.ToUpper(p.name), date, appliance.Version())
	p.section("NAME", p.name+" - "+c.Short)
	p.describe(c, func(title string) { p.macro("SH", strings.ToUpper(title)) })
	return p
}

// subcommands adds a section for each command below c, including those that the help omits.
func (p *manPage) subcommands(c *cobra.Command) {
	for _, sub := range c.Commands() {
		p.macro("SH", strings.ToUpper(sub.CommandPath()))
		p.describe(sub, func(title string) { p.macro("SS", title) })
		p.subcommands(sub)
	}
}

// describe adds the help of c. Inherited flags are listed only at the command that declares them.
func (p *manPage) describe(c *cobra.Command, heading func(title string)) {
	heading("Synopsis")
	p.text(c.UseLine())
	if c.HasAvailableSubCommands() {
		p.text("\n" + c.CommandPath() + " COMMAND [flags]")
	}

	heading("Description")
	p.text(cmp.Or(c.Long, c.Short+"."))
	if c.HasAvailableLocalFlags() {
		heading("Options")
		c.LocalFlags().VisitAll(p.flag)
	}

	if c.Example != "" {
		heading("Examples")
		p.text(c.Example)
	}
}

// flag adds a flag with the value's name and the default exactly as --help prints them.
func (p *manPage) flag(f *pflag.Flag) {
	if f.Hidden {
		return
	}

	showAsSwitch(f)
	var single pflag.FlagSet
	single.AddFlag(f)
	name, usage, _ := strings.Cut(strings.TrimSpace(single.FlagUsages()), "  ")
	p.item(name, strings.Join(strings.Fields(usage), " "))
}

func (p *manPage) section(title, text string) {
	p.macro("SH", title)
	p.text(text)
}

func (p *manPage) item(name, text string) {
	p.source.WriteString(".TP\n")
	p.macro("B", name)
	p.text(text)
}

func (p *manPage) macro(name, argument string) {
	fmt.Fprintf(&p.source, ".%s \"%s\"\n", name, roffEscaper.Replace(argument))
}

// text adds paragraphs. Indented lines keep their layout.
func (p *manPage) text(text string) {
	for line := range strings.SplitSeq(roffEscaper.Replace(strings.TrimRight(text, "\n")), "\n") {
		switch {
		case line == "":
			line = ".PP"
		case line[0] == ' ' || line[0] == '\t':
			line = ".nf\n" + line + "\n.fi"
		case line[0] == '.':
			line = `\&` + line
		}
		p.source.WriteString(line + "\n")
	}
}

func (p *manPage) save(dir string) error {
	return os.WriteFile(filepath.Join(dir, p.name+".1"), []byte(p.source.String()), 0o644)
}
