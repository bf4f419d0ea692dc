package main

import (
	_ "embed"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

//go:embed examples.txt
var examples string

// lifeExamples follow a machine from its protection to its return after a failover.
const lifeExamples = `  weir setup standby                    # on the standby host; prints TOKEN
  weir setup source TOKEN               # on each host with VMs
  weir protect vm web
  weir machine list
  weir restore web --at 14:00 --stop
  weir recovery new shop > shop.yaml    # from here on, on the standby host
  weir recovery set shop.yaml
  weir drill shop
  weir failover --plan shop
  weir failback --plan shop`

// groupExamples is the number of examples in the help of a command that only groups other commands.
const groupExamples = 3

// addExamples makes the help of every command include its lines of examples.txt. They are looked up only when help is shown. The
// help of weir itself ends with the exit codes.
func addExamples(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c.Example == "" {
			c.Example = examplesOf(c)
		}
		help(c, args)
		if c == root {
			fmt.Fprintln(c.OutOrStdout(), "\n"+exit.Help)
		}
	})
}

// examplesOf returns the lines that run c, or else the first ones that run a command below it.
func examplesOf(c *cobra.Command) string {
	var own, below []string
	for line := range strings.SplitSeq(examples, "\n") {
		if !strings.HasPrefix(line+" ", c.CommandPath()+" ") {
			continue
		}
		if found, _, _ := c.Root().Find(strings.Fields(line)[1:]); found == c {
			own = append(own, "  "+line)
		} else if len(below) < groupExamples {
			below = append(below, "  "+line)
		}
	}
	if len(own) == 0 {
		own = below
	}
	return strings.Join(own, "\n")
}
