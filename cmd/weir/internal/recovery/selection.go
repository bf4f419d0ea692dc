package recovery

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// addSelection gives c the flags --machine and --host.
func addSelection(c *cobra.Command, in *api.Selection) {
	c.Flags().Var((*nameList)(&in.Machines), "machine", "only this `MACHINE` of the plan; may be repeated")
	c.Flags().Var((*nameList)(&in.Hosts), "host", "only the plan's machines on the host of this `GATEWAY`; may be repeated")
}

// checkSelectable refuses a selection for a daemon of release 0.4.0 or earlier, which would ignore
// it and run the whole plan. Such a daemon is recognized by a call that it lacks.
func checkSelectable(c *cobra.Command, d *client.Client, in api.Selection) error {
	if in.All() {
		return nil
	}
	if _, err := client.Do(c.Context(), d, calls.GetDefaults, calls.None{}); errors.Is(err, api.ErrNotFound) {
		return api.Advise(fmt.Errorf("%w: this daemon can run only a whole plan, so nothing was changed", api.ErrUnsupported), "upgrade it to use --host and --machine")
	}
	return nil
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
