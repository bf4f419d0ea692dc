package migration

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// checkNewestWhole applies checkWhole before the machine is stopped.
func (c *cutover) checkNewestWhole(ctx context.Context) error {
	if c.g.Protector() == nil {
		return nil
	}
	p, err := c.verifiedPoint(ctx, c.g.Path.ID(), fmt.Sprint(c.g.Path.Ledger().Committed.End))
	if err != nil {
		return err
	}
	return c.checkWhole(ctx, p)
}

// checkWhole refuses a point of a protected machine whose storage continues on a disk that is not
// protected.
func (c *cutover) checkWhole(ctx context.Context, p *rpc.PointInfo) error {
	if c.g.Protector() == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	stored, err := c.g.Cluster.Machine(ctx, p.GetPoint().GetGroup(), p.GetNumber())
	if err != nil {
		return err
	}

	broken, err := pointdev.Incomplete(ctx, c.g.Cluster.Calls, p, c.g.Summary().Protection.Kind, stored)
	if len(broken) > 0 {
		return api.Advise(fmt.Errorf("%w: the protected disks of machine %s hold only a part of %s, so the destination could not use it",
			api.ErrConflict, c.g.Name, strings.Join(broken, " and ")), pointdev.IncompleteAdvice)
	}

	if errors.As(err, new(*target.MediumError)) { // damage to a node's store does not affect the standby disks
		return nil
	}
	return err
}
