package failover

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// The head of a fenced group is fixed, but its newest readable point is not: it advances when a
// full node gets space, and the attached standby disks advance with it. The functions in this file
// keep all disks of a machine at one point.

// errPointChanged makes a failover wait for its disks again.
var errPointChanged = errors.New("the newest readable point has changed")

// diskSet is the disks on which a failover to the newest readable point starts a machine.
type diskSet struct {
	attached []api.Disk // they follow the newest readable point
	released []api.Disk
	clone    api.Point // zero if no volume is on a clone
	done     bool      // the machine may have been started
}

// await returns what the disks must wait for until they are at the readable point, or "". It
// returns an error if they would end up at different points.
func (d diskSet) await(readable ident.Point) (waiting string, _ error) {
	if d.done && len(d.attached) == 0 {
		return "", nil
	}
	hasStandby := len(d.attached)+len(d.released) > 0
	cloneDiffers := d.clone.Digest != "" && d.clone.Digest != describe.Point(readable).Digest
	cloneIsUnusable := cloneDiffers && (hasStandby || d.clone.End > uint64(readable.End))
	if cloneIsUnusable || cluster.LaggingDisk(d.released, readable) != "" {
		return "", api.Advise(fmt.Errorf("%w: the newest readable point has changed to %d since a part of its disks was prepared", api.ErrConflict, readable.End),
			"to start the machine on new disks with that point, fail it over alone, and add --at %d", readable.End)
	}
	return cluster.LaggingDisk(d.attached, readable), nil
}

// failStalledDisks marks the standby disks that cannot reach their group's newest readable point,
// because only other nodes have it.
func failStalledDisks(disks []api.Disk, g *rpc.GroupStatus) {
	if len(g.GetStalledReplicas()) == 0 {
		return
	}
	for i, d := range disks {
		if d.GroupID == describe.UUID(g.GetGroup()) && slices.Contains(g.GetStalledReplicas(), d.Node) {
			disks[i].State = "failed"
			disks[i].Error = "its node cannot store the newest recovery point"
		}
	}
}

// startPoint returns the point of a finished failover, which may have become older than the newest
// readable one.
func startPoint(readable api.Point, live *api.MachinePlace, node string) api.Point {
	if live == nil || live.Node != node || live.Point.Digest == "" {
		return readable
	}
	return live.Point
}

// lossAt returns the loss of a failover that was fenced with one point as the newest readable one,
// and starts from another.
func lossAt(loss api.Loss, fenced, start api.Point) api.Loss {
	if loss.Known && start.Time.Before(fenced.Time) {
		loss.Seconds += fenced.Time.Sub(start.Time).Seconds()
	}
	return loss
}
