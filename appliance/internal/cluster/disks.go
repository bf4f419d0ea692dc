package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// AwaitDiskOpened waits until the node of a newly added disk has opened it. A disk that the node
// cannot use is removed again.
func (c *Client) AwaitDiskOpened(ctx context.Context, id string, group ident.GroupID) error {
	u, err := ident.ParseUUID(id)
	if err != nil {
		return fmt.Errorf("disk %q: %w", id, err)
	}

	waits, cancel := context.WithTimeout(ctx, reachMax)
	defer cancel()

	for {
		r, err := c.Calls.Disks(waits, &rpc.DisksRequest{Group: group.UUID[:]})
		i := slices.IndexFunc(r.GetDisks(), func(d *rpc.DiskStatus) bool { return string(d.GetDisk().GetId()) == string(u[:]) })
		switch {
		case err != nil || i < 0:
		case r.GetDisks()[i].GetState() == "failed" && !r.GetDisks()[i].GetOpened():
			_, err := c.Calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: u[:], Force: true})
			return errors.Join(openError(r.GetDisks()[i]), apierr.FromCluster(err))
		case r.GetDisks()[i].GetOpened() || r.GetDisks()[i].GetState() != "new":
			return nil
		}

		if backoff.Sleep(waits, reachPoll) != nil {
			return ctx.Err() // a busy node opens the disk later, and the disk's state shows the result
		}
	}
}

const (
	reachMax  = 5 * time.Second // after this time a disk counts as added even if it is not open yet
	reachPoll = 20 * time.Millisecond
)

// CompareDisk has a disk's node compare it with its recovery point, and returns api.ErrDiffers if
// they differ.
func CompareDisk(ctx context.Context, calls rpc.ProviderClient, d migrate.Disk, report func(api.Progress)) error {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return fmt.Errorf("disk %q: %w", d.ID, err)
	}

	report(api.Progress{What: "comparing disk " + d.Place, Unit: "bytes"})

	r, err := calls.VerifyDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:], UnlessKnown: true})
	switch {
	case errors.Is(err, rpc.ErrBadRequest): // the disk is between two points
		return nil
	case err != nil:
		return fmt.Errorf("comparing disk %s: %w", d.Place, apierr.FromCluster(err))
	case r.GetKnown() || len(r.GetDifferences()) == 0:
		return nil
	}

	first := r.GetDifferences()[0]
	return api.WithAdvice(fmt.Errorf("%w: disk %s of volume %s differs from its point in %d ranges, the first of %d bytes at %d: another program has written to it",
		api.ErrDiffers, d.Place, d.Volume, len(r.GetDifferences()), first.GetLength(), first.GetOffset()),
		api.Step("to save the differing blocks and write the point to the disk again, run", "weir disk repair "+shell.Word(d.ID)))
}

// PromoteDisk detaches a disk so that a server can use it. If an earlier attempt has already
// detached the disk, it checks again that the disk's node knows this.
func PromoteDisk(ctx context.Context, c *Client, d migrate.Disk) error {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, LongTimeout)
	defer cancel()

	r, err := c.Calls.RemoveDisk(ctx, &rpc.RemoveDiskRequest{Id: id[:], Was: &rpc.Disk{Node: d.Node, Place: d.Place}})
	if err == nil {
		c.uncacheDisk(id)
	}
	return c.DetachResult(d.Place, r, err)
}

// OwnDisks returns those of all that belong to one of the volumes.
func OwnDisks(all []api.Disk, volumes []*intercept.Volume) []api.Disk {
	own := make(map[string]bool)
	for _, v := range volumes {
		own[v.ID().String()] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(d api.Disk) bool { return !own[d.VolumeID] })
}

// Disks requests the standby disks of a group, or of all groups if the group is nil.
func (c *Client) Disks(ctx context.Context, group []byte) ([]api.Disk, error) {
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()

	// The two calls share one round trip.
	var st *rpc.StatusReply
	var statusErr error
	var asking sync.WaitGroup
	asking.Go(func() { st, statusErr = c.Calls.Status(ctx, &rpc.StatusRequest{Only: group}) })
	r, err := c.Calls.Disks(ctx, &rpc.DisksRequest{Group: group})
	asking.Wait()

	if statusErr != nil {
		return nil, apierr.FromCluster(statusErr)
	}
	if err != nil && !errors.Is(err, rpc.ErrUnknown) { // a group has no disks before its first term
		return nil, apierr.FromCluster(err)
	}

	c.cacheNewDisks(r.GetDisks())
	return describe.Disks(r.GetDisks(), st), nil
}

// VerifyDisk has a disk's node compare it with its recovery point, and returns the differences.
func (c *Client) VerifyDisk(ctx context.Context, d api.Disk, report func(api.Progress)) (api.DiskReport, error) {
	id, err := ident.ParseUUID(d.ID)
	if err != nil {
		return api.DiskReport{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	report(api.Progress{What: "reading disk " + d.Place, Unit: "bytes"})
	r, err := c.Calls.VerifyDisk(ctx, &rpc.VerifyDiskRequest{Id: id[:]})
	if err != nil {
		return api.DiskReport{}, apierr.FromCluster(err)
	}
	return describe.DiskReport(d, r), nil
}

// DetachResult publishes an event for the result of RemoveDisk. It returns an error if the disk's
// node may still be writing to the disk.
func (c *Client) DetachResult(name string, r *rpc.RemoveDiskReply, err error) error {
	if err != nil {
		return apierr.FromCluster(err)
	}
	if still := r.GetStill(); still != "" {
		c.proc.Event("warning", "disk.detached", "disk "+name+" was detached; "+still)
		return api.WithAdvice(fmt.Errorf("%w: disk %s was detached, but %s", api.ErrUnavailable, name, still),
			api.Step("bring the node back; or, if it is permanently down, remove it from the cluster", "weir cluster remove"))
	}
	c.proc.Event("info", "disk.detached", "disk "+name+" was detached")
	return nil
}

// AddDiskTimeout bounds adding a standby disk.
const AddDiskTimeout = 30 * time.Second

// StalledDisk returns an error if a disk needs an operator: another program has changed it, or it
// has been unreachable for longer than diskGrace. It keeps the start of that period in failing
// between calls.
func StalledDisk(disks []api.Disk, failing *time.Time, now time.Time) error {
	failed := slices.IndexFunc(disks, func(d api.Disk) bool { return d.State == "failed" })
	switch conflict := slices.IndexFunc(disks, func(d api.Disk) bool { return d.State == "conflict" }); {
	case conflict >= 0:
		d := disks[conflict]
		return api.Advise(fmt.Errorf("%w: disk %s of volume %s: %s", api.ErrConflict, d.Place, d.Volume, d.Error),
			"%s", d.WayOut())
	case failed < 0:
		*failing = time.Time{}
	case failing.IsZero():
		*failing = now
	case now.Sub(*failing) > diskGrace:
		d := disks[failed]
		return api.WithAdvice(fmt.Errorf("%w: the write is committed, but standby disk %s at node %s is not being updated: %s", api.ErrUnavailable, d.Place, d.Node, d.Error),
			api.Step("bring the node or the disk back, or detach the disk with", "weir disk detach "+shell.Word(d.ID)))
	}

	return nil
}

// LaggingDisk describes the first disk that has not reached point yet. It returns "" if all disks
// have.
func LaggingDisk(disks []api.Disk, point ident.Point) string {
	for _, d := range disks {
		if d.State == "clean" && d.Point.Timeline == point.Timeline.String() && d.Point.End >= uint64(point.End) {
			continue
		}
		text := fmt.Sprintf("disk %s at node %s is %s, at point %d", d.Place, d.Node, d.State, d.Point.End)
		if d.Error != "" {
			text += ": " + d.Error
		}
		return text
	}
	return ""
}

const diskGrace = 15 * time.Second // how long a disk may be unreachable before a wait for it fails
