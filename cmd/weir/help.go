package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// tuningTask is the heading of the commands that few users need. The first help screen gives only
// their names.
const tuningTask = "Measure and tune"

const manualHelp = `The manual is under "Manual" in the web interface, by default at http://127.0.0.1:8480/manual/.
The Debian package also installs it: start with /usr/share/doc/weir/guide.md.`

// unlisted has the commands that the help and the completion omit. They work, and have their own
// help and man pages.
var unlisted = []string{
	// The appliance's services run these.
	"appliance confirm", "appliance console", "appliance setup", "appliance system", "appliance welcome",
	"dump",      // for developers
	"job start", // each kind of job has its own command
}

func hideUnlisted(root *cobra.Command) {
	for _, path := range unlisted {
		c, _, _ := root.Find(strings.Fields(path)) // TestUnlistedCommands checks the paths
		c.Hidden = true
	}
}

// setHelp gives weir itself its own help screen, and adds the examples to the help of all other
// commands.
func setHelp(root *cobra.Command) {
	standard := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c == root {
			printRootHelp(root)
			return
		}
		c.Example = examplesOf(c)
		standard(c, args)
	})
}

func printRootHelp(root *cobra.Command) {
	w := root.OutOrStdout()
	fmt.Fprintf(w, "%s\n\nThe life of a volume, in ten commands:\n%s\n", root.Short, root.Example)
	fmt.Fprintf(w, "\nTo protect a VM where it runs, in place of a volume:\n%s\n", machineExamples)
	fmt.Fprintf(w, "\n%s\n\nUsage:\n  weir COMMAND [flags]\n  weir --version\n", root.Long)

	for _, task := range tasksOf(root) {
		var names, lines []string
		for _, c := range task.commands {
			if c.Hidden {
				continue
			}
			names = append(names, c.Name())
			lines = append(lines, fmt.Sprintf("  %-*s %s", c.NamePadding(), c.Name(), c.Short))
		}

		if task.title == tuningTask {
			fmt.Fprintf(w, "\n%s: %s\n", task.title, strings.Join(names, ", "))
		} else {
			fmt.Fprintf(w, "\n%s:\n%s\n", task.title, strings.Join(lines, "\n"))
		}
	}

	fmt.Fprintf(w, "\n%s\n\nUse \"weir COMMAND --help\" for more information about a command.\n%s\n", exit.Help, manualHelp)
}

// taskGroup is a heading of the help with its commands.
type taskGroup struct {
	title    string
	commands []*cobra.Command
}

// tasksOf returns the top-level commands under their headings.
func tasksOf(root *cobra.Command) (tasks []taskGroup) {
	byGroup := map[string][]*cobra.Command{}
	for _, c := range root.Commands() {
		byGroup[c.GroupID] = append(byGroup[c.GroupID], c)
	}
	for _, g := range root.Groups() {
		tasks = append(tasks, taskGroup{g.ID, byGroup[g.ID]})
	}
	return tasks
}
