package main

import (
	_ "embed"
	"strings"

	"github.com/spf13/cobra"
)

//go:embed examples.txt
var examples string

// groupExamples is the number of examples in the help of a command that only groups other commands.
const groupExamples = 3

// addExamples makes the help of every command include its lines of examples.txt. They are looked up only when help is shown.
func addExamples(root *cobra.Command) {
	help := root.HelpFunc()
	root.SetHelpFunc(func(c *cobra.Command, args []string) {
		if c.Example == "" {
			c.Example = examplesOf(c)
		}
		help(c, args)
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
