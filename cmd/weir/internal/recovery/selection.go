package recovery

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
)

// addSelection gives c the flags --machine and --host.
func addSelection(c *cobra.Command, in *api.Selection) {
	c.Flags().Var((*nameList)(&in.Machines), "machine", "only this `MACHINE` of the plan; may be repeated")
	c.Flags().Var((*nameList)(&in.Hosts), "host", "only the plan's machines on the host of this `GATEWAY`; may be repeated")
}

// nameList is a flag that joins its values with commas.
type nameList string

func (l *nameList) String() string { return string(*l) }
func (l *nameList) Type() string   { return "strings" }

func (l *nameList) Set(names string) error {
	if slices.Contains(strings.Split(names, ","), "") { // an unset variable in a script must not select everything
		return errors.New("a name is empty")
	}
	*l = nameList(strings.TrimPrefix(string(*l)+","+names, ","))
	return nil
}
