package cli

import (
	"sync"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// lazyStatus returns the function for output.Printer.Status. It asks the daemon only when it is
// first called, and not at all if the printed answer is the status.
func (r *Remote) lazyStatus(c *cobra.Command, answer any) func() api.Status {
	return sync.OnceValue(func() api.Status {
		st, isStatus := answer.(api.Status)
		if isStatus {
			return st
		}

		_ = r.Do(func(d *client.Client) (err error) { // without a status, groups keep their local names
			st, err = d.Status(c.Context())
			return err
		})
		return st
	})
}
