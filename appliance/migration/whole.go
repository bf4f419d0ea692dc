package migration

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/pointdev"
)

// checkWhole refuses the newest commit of a protected machine whose storage continues on a disk that
// is not protected.
func (c *cutover) checkWhole(ctx context.Context) error {
	if c.g.Protector() == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	broken, err := c.g.Incomplete(ctx, c.g.Summary().Protection.Kind)
	if len(broken) > 0 {
		return api.Advise(fmt.Errorf("%w: the protected disks of machine %s hold only a part of %s, so the destination could not use it",
			api.ErrConflict, c.g.Name, strings.Join(broken, " and ")), pointdev.IncompleteAdvice)
	}
	return err
}
