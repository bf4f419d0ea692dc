package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Verify checks the destination, and then, as close to the fence as possible, that a protected
// machine has not written since its last round.
func (c *cutover) Verify(ctx context.Context, disks []migrate.Disk, point string) error {
	checks := []func() error{
		func() error { return c.verifyDisks(ctx, disks, point) },
		func() error { return c.verifyDestination(ctx, point) },
		func() error { return c.checkWhole(ctx) },
	}
	if c.to == nil {
		checks = append(checks, func() error { return c.g.CheckDisksWhole(ctx) })
	}
	if err := daemon.Together(checks...); err != nil || c.g.Protector() == nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	return c.g.Protector().CheckStopped(ctx)
}

// verifyDisks returns an error unless every volume has its disks of the migration, and these are
// exactly at the last point.
func (c *cutover) verifyDisks(ctx context.Context, disks []migrate.Disk, point string) error {
	if len(disks) == 0 {
		return nil
	}

	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}
	if err := c.matchDestinations(disks, have); err != nil {
		return err
	}

	for _, v := range c.g.Path.Volumes() {
		if err := allShow(have, disks, v.Name(), point); err != nil {
			return err
		}
	}
	return nil
}

// allShow returns an error if one of the migration's disks of the volume is not exactly at point.
func allShow(have []api.Disk, disks []migrate.Disk, volume, point string) error {
	for _, d := range disks {
		if d.Volume != volume {
			continue
		}
		i := slices.IndexFunc(have, func(h api.Disk) bool { return h.ID == d.ID })
		if i < 0 {
			return fmt.Errorf("%w: standby disk %s of volume %s is no longer attached", api.ErrConflict, d.Place, volume)
		}
		if h := have[i]; h.State != "clean" || fmt.Sprint(h.Point.End) != point {
			return fmt.Errorf("%w: disk %s of volume %s is %s at %d, not clean at %s", api.ErrConflict, d.Place, volume, h.State, h.Point.End, point)
		}
	}

	return nil
}

// verifyDestination compares the state hashes of gateway and provider. For an instant cutover it
// also checks again that the node can serve the clone, because serving begins only after the fence.
func (c *cutover) verifyDestination(ctx context.Context, point string) error {
	id := c.g.Path.ID()
	p, err := c.verifiedPoint(ctx, id, point)
	if err != nil {
		return err
	}

	ledger := c.g.Path.Ledger()
	for _, v := range p.GetVolumes() {
		u, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return err
		}
		if v.GetPartial() {
			return fmt.Errorf("%w: point %s has only a part of volume %s", api.ErrConflict, point, v.GetName())
		}
		if want := ledger.States[ident.VolumeID{UUID: u}].Bytes(); string(want[:]) != string(v.GetStateHash()) {
			return fmt.Errorf("%w: volume %s at point %s: the provider has state %x, the gateway %x", api.ErrDiffers, v.GetName(), point, v.GetStateHash(), want)
		}
	}

	c.verified = p
	if c.to == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	_, err = Of(c.g).clones().ServeClone(ctx, &rpc.ServeCloneRequest{
		Node:   c.to.Node,
		Point:  p.GetPoint(),
		Name:   c.to.Name,
		Places: c.to.Places,
		Check:  true,
	})
	if err != nil {
		return apierr.FromCluster(err)
	}
	return c.g.AccessSender.Prepare(ctx, c.to.Node)
}

var errUncovered = errors.New("has no destination in this migration: the volume was created, or its standby disk was detached, after the migration started")

// covers returns an error unless the destination will have every volume of the group in full.
func (c *cutover) covers(ctx context.Context, disks []migrate.Disk) error {
	return cmp.Or(c.checkDestinations(ctx, disks), c.g.CheckFirstSync(c.g.Path.Volumes()...))
}

// checkDestinations returns an error unless every volume has a destination.
func (c *cutover) checkDestinations(ctx context.Context, disks []migrate.Disk) error {
	if len(disks) == 0 {
		return c.matchDestinations(nil, nil)
	}

	have, err := c.g.Disks.List(ctx)
	if err != nil {
		return err
	}
	return c.matchDestinations(disks, have)
}

// matchDestinations is checkDestinations for the disks that the cluster has. Disks are matched by the
// IDs that the cluster records, because a volume may have been replaced by another one of the same
// name.
func (c *cutover) matchDestinations(disks []migrate.Disk, have []api.Disk) error {
	volumes := c.g.Path.Volumes()
	if len(volumes) == 0 && !c.handover { // a handover needs no destination
		return api.WithAdvice(fmt.Errorf("%w: the group has no volume", api.ErrConflict),
			api.Step("end the migration with", "weir migrate abort "+shell.Word(c.g.Name)))
	}

	for _, v := range volumes {
		covered := c.handover || c.to != nil && c.to.Places[v.Name()] != ""
		for _, d := range disks {
			if d.Volume != v.Name() {
				continue
			}
			if covered = slices.ContainsFunc(have, func(h api.Disk) bool { return h.ID == d.ID && h.VolumeID == v.ID().String() }); !covered {
				break
			}
		}

		if !covered {
			return api.WithAdvice(fmt.Errorf("%w: volume %s %w", api.ErrConflict, v.Name(), errUncovered),
				api.Step("cancel the migration with", "weir migrate abort "+shell.Word(c.g.Name)),
				"then give the volume a standby disk or a path, and start it again")
		}
	}

	return nil
}

// checkWhole refuses a protected machine with a disk that is neither copied nor excluded, or whose
// storage continues on an excluded disk.
func (c *cutover) checkWhole(ctx context.Context) error {
	if c.g.Protector() == nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	protection := c.g.Summary().Protection
	if len(protection.Uncopied) > 0 {
		return fmt.Errorf("%w: the destination would lack a disk of machine %s: %s", api.ErrConflict, c.g.Name, protection.Uncopied[0])
	}

	broken, err := c.g.Incomplete(ctx, protection.Kind)
	if len(broken) > 0 {
		return api.Advise(fmt.Errorf("%w: the protected disks of machine %s hold only a part of %s, so the destination could not use it",
			api.ErrConflict, c.g.Name, strings.Join(broken, " and ")), pointdev.IncompleteAdvice)
	}
	return err
}
