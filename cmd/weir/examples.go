package main

import (
	_ "embed"
	"strings"

	"github.com/spf13/cobra"
)

//go:embed examples.txt
var examples string

// lifeExamples follow a volume from the set-up to its return after a failover.
const lifeExamples = `  weir setup standby                    # on the standby host; prints TOKEN
  weir setup source TOKEN               # on the gateway, gw1, like the next six
  weir volume create db 20G --protect   # a replicated volume with a standby disk
  weir volume attach db                 # prints the steps for a host
  weir status                           # is everything protected?
  weir snapshot create db@upgrade       # names the present state
  weir restore db --at 14:00:05         # goes back to any second of the last day
  weir volume resize db +10G            # grows it while it is in use
  weir failover gw1 --serve             # on the standby host, if gw1 is lost
  weir failback gw1                     # on the standby host, and then on gw1`

// machineExamples follow a VM from its protection to its return after a failover.
const machineExamples = `  weir protect vm web --standby /srv/standby
  weir recovery new shop --set          # from here on, on the standby host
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
