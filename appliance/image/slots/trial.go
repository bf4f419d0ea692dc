package slots

import (
	"context"
	"fmt"
	"time"
)

// Trial confirms the running version once all units have been active for looks consecutive checks,
// at the interval every. If ctx ends first, the error names any unit that is not active. The caller
// then reboots, which returns to the old version.
func (b *Boot) Trial(ctx context.Context, units []string, looks int, every time.Duration) error {
	tick := time.NewTicker(every)
	defer tick.Stop()

	var err error
	for good := 0; good < looks; {
		good++
		if err = b.active(ctx, units); err != nil {
			good = 0
		}

		select {
		case <-ctx.Done():
			if err == nil {
				err = ctx.Err()
			}
			return fmt.Errorf("version %s has failed to start: %w", b.Running(), err)
		case <-tick.C:
		}
	}

	return b.Confirm(ctx)
}

func (b *Boot) active(ctx context.Context, units []string) error {
	for _, u := range units {
		if err := b.Run(ctx, "systemctl", "is-active", "--quiet", u); err != nil {
			return fmt.Errorf("%s is not up: %w", u, err)
		}
	}
	return nil
}
