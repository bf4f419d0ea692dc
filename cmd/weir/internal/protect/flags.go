package protect

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
)

// startFlags holds the values of the flags.
type startFlags struct {
	Every   time.Duration
	Reuse   bool
	Standby api.ProtectionStandby // its Directory is empty without --standby
}

// AddFlags adds --every, --reuse, --standby and --node to c.
func (s *startFlags) AddFlags(c *cobra.Command) {
	f := c.Flags()
	f.DurationVar(&s.Every, "every", 30*time.Second, "the interval between two recovery points")
	f.BoolVar(&s.Reuse, "reuse", false, "continue an earlier copy of the machine that is in a group of this name, and send only what differs")
	f.StringVar(&s.Standby.Directory, "standby", "", "add a standby disk for each of the machine's disks, in this `DIR` at the provider node")
	f.StringVar(&s.Standby.Node, "node", "", "the provider `NODE` for --standby; needed if there are several")
}

// Check returns a usage error for values that cannot work.
func (s *startFlags) Check() error {
	switch {
	case s.Every <= 0:
		return fmt.Errorf("%w: --every must be longer than 0", exit.ErrUsage)
	case s.Standby.Directory == "" && s.Standby.Node != "":
		return fmt.Errorf("%w: --node needs --standby", exit.ErrUsage)
	case s.Standby.Directory != "" && !filepath.IsAbs(s.Standby.Directory):
		return fmt.Errorf("%w: --standby needs an absolute path, as the provider node sees it", exit.ErrUsage)
	}
	return nil
}

// AddStandby asks for the standby disks of a protected machine if --standby is set, and returns its
// status.
func (s *startFlags) AddStandby(ctx context.Context, d *client.Client, p api.Protection) (api.Protection, error) {
	if s.Standby.Directory == "" {
		return p, nil
	}
	out, err := client.Do(ctx, d, calls.SetProtectionStandby, calls.SetProtectionStandbyIn{OfMachine: calls.OfMachine{Machine: p.Machine}, Body: s.Standby})
	if err != nil {
		return p, fmt.Errorf("machine %s is protected, but has no standby disks: %w", p.Machine, err)
	}
	return out, nil
}
