package disks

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
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/target/backoff"
)

const addDiskRetry = time.Second

// Adder adds the configured standby disks in the background, so that an unreachable provider does
// not delay the frontends.
type Adder struct {
	m      *Manager
	cancel context.CancelFunc
	joined chan struct{}

	mu struct {
		sync.Mutex
		missing []config.Disk
		last    error         // error of the latest attempt
		done    chan struct{} // closed when nothing is missing
	}
}

// StartAdder starts adding those of the configured disks that belong to the group's volumes.
func (m *Manager) StartAdder(configured []config.Disk) *Adder {
	ctx, cancel := context.WithCancel(context.Background())
	a := &Adder{m: m, cancel: cancel, joined: make(chan struct{})}
	for _, d := range configured {
		if _, err := m.opt.Volume(d.Volume); err == nil {
			a.mu.missing = append(a.mu.missing, d)
		}
	}

	a.mu.done = make(chan struct{})
	if !m.opt.Proc.Config.Replication {
		a.mu.missing = nil
	}

	go a.run(ctx)
	return a
}

// Close stops the adding, and waits for the end of the current attempt.
func (a *Adder) Close() error {
	a.cancel()
	<-a.joined
	return nil
}

// run retries the missing disks in turn until all are added.
func (a *Adder) run(ctx context.Context) {
	defer close(a.joined)

	for {
		d, ok := a.first()
		if !ok {
			close(a.mu.done)
			return
		}

		if _, err := a.m.opt.Volume(d.Volume); err != nil { // it has been deleted
			a.note(d, nil)
			continue
		}

		if a.m.opt.ReadOnly() {
			a.m.opt.Event("info", "disk.left_out", fmt.Sprintf("disk %s is not added while the group is read-only: it may be in use", d.Place))
			a.note(d, nil)
			continue
		}

		if v := a.m.opt.VolumeAt(d); v != "" {
			a.m.opt.Event("info", "disk.left_out", fmt.Sprintf("disk %s has become volume %s itself, so it is not added as a standby disk", d.Place, v))
			a.note(d, nil)
			continue
		}

		err := daemon.CheckDisk(&d, a.m.opt.Proc.Role == api.RoleAll)
		if err == nil {
			try, cancel := context.WithTimeout(ctx, cluster.AddDiskTimeout)
			_, err = a.m.Add(try, d, disk.Occupied)
			cancel()
		}

		if errors.Is(err, ErrRefused) {
			a.m.opt.Event("warning", "disk.left_out", err.Error())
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

func (a *Adder) first() (config.Disk, bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.mu.missing) == 0 {
		return config.Disk{}, false
	}
	return a.mu.missing[0], true
}

// note records the result for the first missing disk. A disk that failed moves to the end of the
// queue.
func (a *Adder) note(d config.Disk, err error) (ok bool) {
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
		a.m.opt.Event("warning", "disk.waiting", fmt.Sprintf("disk %s of volume %s is not attached yet: %v", d.Place, d.Volume, err))
	}

	a.mu.last = err
	return false
}

// Pending reports whether a configured disk of the volume has not been added yet.
func (a *Adder) Pending(volume string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.mu.missing, func(d config.Disk) bool { return d.Volume == volume })
}

// Wait waits until the configured disks of the volume are added. Meanwhile it reports the latest
// error as progress.
func (a *Adder) Wait(ctx context.Context, volume string, report func(api.Progress)) error {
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

func (a *Adder) lastError() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.mu.last
}
