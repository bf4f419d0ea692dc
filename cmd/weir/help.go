package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// tuningTask is the heading of the commands that few users need. The first help screen gives only
// their names.
const tuningTask = "Measure and tune"

const manualHelp = `The manual is under "Manual" in the web interface, by default at http://127.0.0.1:8480/manual/.
The Debian package also installs it: start with /usr/share/doc/weir/guide.md.`

// lifeExamples follow a volume from the set-up to its return after a failover.
const lifeExamples = `  weir setup standby                    # on the standby host; prints TOKEN
  weir setup source - <<< TOKEN         # on the gateway, gw1, like the next six
  weir volume create db 20G --protect   # a replicated volume with a standby disk
  weir volume attach db                 # prints the steps for a host
  weir status                           # is everything protected?
  weir snapshot create db@upgrade       # names the present state
  weir restore db --at 14:00:05         # goes back to any second of the last day
  weir volume resize db +10G            # grows it while it is in use
  weir failover gw1 --serve             # on the standby host, if gw1 is lost
  weir failback gw1                     # on the standby host, and then on gw1
  weir migrate cutover gw1              # on the standby host, to move the whole site`

// machineExamples follow a VM from its protection to its return after a failover.
const machineExamples = `  weir protect vm web --standby /srv/standby
  weir recovery new shop --set          # from here on, on the standby host
  weir drill shop
  weir failover --plan shop
  weir failback --plan shop`

// setHelp gives weir itself its own help screen.
func setHelp(root *cobra.Command) {
	standard := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c == root {
			printRootHelp(root)
			return
		}
		c.Flags().VisitAll(showAsSwitch)
		c.InheritedFlags().VisitAll(showAsSwitch)
		standard(c, args)
	})
}

// switchValue hides the method IsBoolFlag of a value, for which pflag prints [=true|false].
type switchValue struct{ pflag.Value }

// showAsSwitch makes the usage of a boolean flag only its name.
func showAsSwitch(f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		f.Value = switchValue{f.Value}
	}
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
