package workflow

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/partial"
)

// VolumeWaiter waits for the replication of a volume.
type VolumeWaiter interface {
	Wait(ctx context.Context, volume string, limit time.Duration, report func(api.Progress)) (api.WaitResult, error)
}

// WaitForVolume waits until the writes to a volume so far are committed and on its standby disks. A
// limit of 0 means none. If ctx ends first, the daemon gives no reason, so the error includes the
// last progress message.
func WaitForVolume(ctx context.Context, d VolumeWaiter, volume string, limit time.Duration, report func(api.Progress)) (api.WaitResult, error) {
	var last string
	w, err := d.Wait(ctx, volume, limit, func(p api.Progress) {
		if last = p.What; p.Waiting != "" {
			last += ": " + p.Waiting
		}
		report(p)
	})
	if err != nil && ctx.Err() != nil && last != "" {
		err = fmt.Errorf("%w: %s", err, last)
	}
	return w, err
}

// WaitForVolumes waits for several volumes concurrently, with one time limit for all. It returns
// the results of those that finished, and the errors of the others. report may be called from
// several goroutines.
func WaitForVolumes(ctx context.Context, d VolumeWaiter, volumes []string, limit time.Duration, report func(api.Progress)) ([]api.WaitResult, error) {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, limit, fmt.Errorf("not done after %v", limit))
		defer cancel()
	}

	results, errs := make([]api.WaitResult, len(volumes)), make([]error, len(volumes))
	var done atomic.Int64
	var work errgroup.Group
	work.SetLimit(parallelRequests)

	for i, name := range volumes {
		work.Go(func() error {
			if results[i], errs[i] = WaitForVolume(ctx, d, name, 0, func(api.Progress) {}); errs[i] != nil {
				return fmt.Errorf("%s: %w", name, errs[i])
			}
			report(api.Progress{What: "volumes", Done: done.Add(1), Total: int64(len(volumes)), Unit: "volumes"})
			return nil
		})
	}

	first := work.Wait()
	if first == nil {
		return results, nil
	}

	var finished []api.WaitResult
	var left []string
	failed := []error{first}
	for i, err := range errs {
		if err == nil {
			finished = append(finished, results[i])
			continue
		}
		left = append(left, volumes[i])
		if !errors.Is(first, err) {
			failed = append(failed, fmt.Errorf("%s: %w", volumes[i], err))
		}
	}

	return finished, fmt.Errorf("%d of %d volumes are not replicated yet (%s); %w", len(left), len(volumes), api.ShortList(left, 8), partial.Join(failed...))
}

// MigrationReader reads the state of a group's migration.
type MigrationReader interface {
	Migration(ctx context.Context, group string) (api.Migration, error)
}

// syncPoll is the polling interval of WaitForFirstSync.
const syncPoll = time.Second

// WaitForFirstSync returns the migration once its first sync is complete or the migration has
// ended.
func WaitForFirstSync(ctx context.Context, d MigrationReader, m api.Migration, report func(api.Progress)) (api.Migration, error) {
	for m.Sync != nil {
		for _, x := range m.Sync.Parts {
			if x.Total > 0 {
				report(api.Progress{What: x.Text() + ", " + x.Time.Text(), Done: x.Done, Total: x.Total, Unit: "bytes"})
			}
		}

		select {
		case <-ctx.Done():
			return m, fmt.Errorf("%w: %w; the migration continues", api.ErrTimeout, ctx.Err())
		case <-time.After(syncPoll):
		}

		var err error
		if m, err = d.Migration(ctx, m.Group); err != nil {
			return m, err
		}
	}

	return m, nil
}

// PlacementReader reads which groups are moving between nodes.
type PlacementReader interface {
	Placement(ctx context.Context) (api.Placement, error)
}

// placementPoll is the polling interval of WaitForPlacement.
const placementPoll = 500 * time.Millisecond

// WaitForPlacement returns once no group is moving between nodes.
func WaitForPlacement(ctx context.Context, d PlacementReader, report func(api.Progress)) (api.Placement, error) {
	most := 0
	for {
		p, err := d.Placement(ctx)
		if err != nil || len(p.Moving) == 0 {
			return p, err
		}

		most = max(most, len(p.Moving))
		report(api.Progress{
			What:  "groups that move",
			Done:  int64(most - len(p.Moving)),
			Total: int64(most),
			Unit:  "groups",
		})

		select {
		case <-ctx.Done():
			return p, ctx.Err()
		case <-time.After(placementPoll):
		}
	}
}
