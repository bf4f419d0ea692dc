package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const addDiskRetry = time.Second

// diskAdder adds the configured standby disks in the background, so that an unreachable provider does not delay the frontends.
type diskAdder struct {
	g      *Group
	cancel context.CancelFunc
	joined chan struct{}

	mu struct {
		sync.Mutex
		missing []config.Disk
		last    error         // error of the latest attempt
		done    chan struct{} // closed when nothing is missing
	}
}

// StartDiskAdder starts adding those of the configured disks that belong to the group's volumes.
func StartDiskAdder(g *Group, configured []config.Disk) *diskAdder {
	ctx, cancel := context.WithCancel(context.Background())
	a := &diskAdder{g: g, cancel: cancel, joined: make(chan struct{})}
	for _, d := range configured {
		if _, err := g.Volume(d.Volume); err == nil {
			a.mu.missing = append(a.mu.missing, d)
		}
	}
	a.mu.done = make(chan struct{})
	if g.Shipper == nil {
		a.mu.missing = nil
	}
	go a.run(ctx)
	return a
}

func (a *diskAdder) Close() error {
	a.cancel()
	<-a.joined
	return nil
}

// run retries the missing disks in turn until all are added.
func (a *diskAdder) run(ctx context.Context) {
	defer close(a.joined)
	for {
		d, ok := a.first()
		if !ok {
			close(a.mu.done)
			return
		}
		if VolumeIn(a.g.Path, d.Volume) == nil { // it has been deleted
			a.note(d, nil)
			continue
		}
		if a.g.Diverged.Get() != nil {
			a.g.Event("info", "disk.left_out", fmt.Sprintf("disk %s is not added while the group is read-only: a machine may be running on it", d.Place))
			a.note(d, nil)
			continue
		}
		if v := a.g.Shared.Owner.VolumeAt(d); v != "" {
			a.g.Event("info", "disk.left_out", fmt.Sprintf("disk %s has become volume %s itself, so it is not added as a standby disk", d.Place, v))
			a.note(d, nil)
			continue
		}
		err := daemon.CheckDisk(&d, a.g.Proc.Role == api.RoleAll)
		if err == nil {
			try, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
			_, err = a.g.AddDisk(try, d, disk.Occupied)
			cancel()
		}
		if errors.Is(err, ErrDiskRefused) {
			a.g.Event("warning", "disk.left_out", err.Error())
			err = nil
		}
		if a.note(d, err) {
			continue
		}
		if backoff.Sleep(ctx, addDiskRetry) != nil {
			return
		}
	}
}

func (a *diskAdder) first() (config.Disk, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.missing) == 0 {
		return config.Disk{}, false
	}
	return a.mu.missing[0], true
}

// note records the result for the first missing disk. A disk that failed moves to the end of the queue.
func (a *diskAdder) note(d config.Disk, err error) (ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first := a.mu.missing[0]
	a.mu.missing = a.mu.missing[1:]
	if err == nil {
		a.mu.last = nil
		return true
	}
	a.mu.missing = append(a.mu.missing, first)
	if a.mu.last == nil || a.mu.last.Error() != err.Error() {
		a.g.Event("warning", "disk.waiting", fmt.Sprintf("disk %s of volume %s is not attached yet: %v", d.Place, d.Volume, err))
	}
	a.mu.last = err
	return false
}

// Pending reports whether a configured disk of the volume has not been added yet.
func (a *diskAdder) Pending(volume string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.mu.missing, func(d config.Disk) bool { return d.Volume == volume })
}

// Wait waits until the configured disks of the volume are added. Meanwhile it reports the latest error as progress.
func (a *diskAdder) Wait(ctx context.Context, volume string, report func(api.Progress)) error {
	if !a.Pending(volume) {
		return nil
	}
	tick := time.NewTicker(daemon.ProgressInterval)
	defer tick.Stop()
	for {
		select {
		case <-a.mu.done:
			return nil
		case <-a.joined:
			select {
			case <-a.mu.done:
				return nil
			default:
			}
			return fmt.Errorf("%w: the system is stopping", api.ErrUnavailable)
		case <-ctx.Done():
			return fmt.Errorf("%w: configured disks are not attached: %w", api.ErrUnavailable, cmp.Or(a.lastError(), ctx.Err()))
		case <-tick.C:
			if err := a.lastError(); err != nil {
				report(api.Progress{What: "configured disks are not attached: " + err.Error(), Unit: "disks"})
			}
		}
	}
}

func (a *diskAdder) lastError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.last
}

// AddDisk adds a standby disk to a volume, unless it already exists, and returns the disk's ID.
//
// It returns ErrDiskRefused if the use of the place is above accept. Only an operator who names the disk may accept disk.Written.
func (g *Group) AddDisk(ctx context.Context, d config.Disk, accept disk.Use) (string, error) {
	v, err := g.Volume(d.Volume)
	if err != nil {
		return "", err
	}
	calls := g.Cluster.Calls
	volume, group := v.ID(), g.Path.ID()
	r, err := calls.Disks(ctx, &rpc.DisksRequest{Group: group.UUID[:]})
	if err != nil {
		r = &rpc.DisksReply{} // a group that the cluster does not know yet has no disks
	}
	for _, have := range r.GetDisks() {
		s := have.GetDisk()
		if string(s.GetVolume()) == string(volume.UUID[:]) && s.GetKind() == d.Kind && s.GetPlace() == d.Place && (d.Node == "" || d.Node == s.GetNode()) {
			return describe.UUID(s.GetId()), nil
		}
	}
	q := &rpc.AddDiskRequest{Disk: &rpc.Disk{
		Group: group.UUID[:], Volume: volume.UUID[:], VolumeName: v.Name(), Node: d.Node, Kind: d.Kind, Place: d.Place, Policy: d.Policy,
	}}
	add := func() (*rpc.AddDiskReply, error) {
		if err := g.checkPlace(ctx, v, q.GetDisk(), accept); err != nil {
			return nil, err
		}
		return calls.AddDisk(ctx, q)
	}
	added, err := add()
	if errors.Is(err, rpc.ErrUnknown) && g.Path.Ledger().Committed.IsZero() {
		// The cluster learns of a group with its first term.
		end, sealErr := g.Path.Seal(ctx, "")
		if sealErr != nil {
			return "", g.SealError(sealErr)
		}
		if _, err := g.AwaitCommit(ctx, end, func(api.Progress) {}); err != nil {
			return "", err
		}
		added, err = add()
	}
	if errors.Is(err, api.ErrConflict) || errors.Is(err, api.ErrUnavailable) {
		return "", err
	}
	if err != nil {
		return "", apierr.FromCluster(err)
	}
	return describe.UUID(added.GetDisk().GetId()), nil
}

// Disks requests the standby disks of the group's volumes from the cluster.
func (g *Group) Disks(ctx context.Context) ([]api.Disk, error) {
	id := g.Path.ID()
	all, err := g.Cluster.Disks(ctx, id.UUID[:])
	return cluster.OwnDisks(all, g.Path.Volumes()), err
}
