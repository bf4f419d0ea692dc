package main

import (
	_ "embed"
	"strings"

	"github.com/spf13/cobra"
)

//go:embed examples.txt
var examples string

// lifeExamples replicate a volume, and then follow a machine from its protection to its return
// after a failover.
const lifeExamples = `  weir setup standby                    # on the standby host; prints TOKEN
  weir setup source TOKEN               # on the gateway, or each host with VMs
  weir volume create web 20G --protect  # says how a host attaches it

  weir protect vm web --standby /srv/standby
  weir machine list
  weir restore web --at 14:00 --stop --start
  weir recovery new shop > shop.yaml    # from here on, on the standby host
  weir recovery set shop.yaml
  weir drill shop
  weir failover --plan shop
  weir failback --plan shop`

// groupExamples is the number of examples in the help of a command that only groups other commands.
const groupExamples = 3

// examplesOf returns the examples that c declares. Without any, it returns the lines of
// examples.txt that run c, or else the first ones that run a command below it.
func examplesOf(c *cobra.Command) string {
	if c.Example != "" {
		return c.Example
	}

	var own, below []string
	for line := range strings.SplitSeq(examples, "\n") {
		if !strings.HasPrefix(line+" ", c.CommandPath()+" ") {
			continue
		}
		if found, _, _ := c.Root().Find(strings.Fields(line)[1:]); found == c {
			own = append(own, "  "+line)
		} else if !found.Hidden && len(below) < groupExamples {
			below = append(below, "  "+line)
		}
	}

	if len(own) == 0 {
		own = below
	}
	return strings.Join(own, "\n")
}
