package firstboot

import (
	"context"
	"os"
	"path/filepath"
	"time"
)

// poll is the interval between checks for new disks.
const poll = 100 * time.Millisecond

// awaitDataDisk waits, for at most m.Wait, until the data disk with UUID id appears. If id is
// empty, any data disk or medium with boot settings will do. The wait is needed because drivers
// detect disks asynchronously.
func (m *Machine) awaitDataDisk(ctx context.Context, id string) error {
	for end := time.Now().Add(m.Wait); time.Now().Before(end); {
		if len(m.dataDisks(id)) > 0 || (id == "" && len(m.labelled(noCloudLabels...)) > 0) {
			return nil
		}
		if err := sleep(ctx, poll); err != nil {
			return err
		}
	}
	return nil
}

// awaitDisks waits until the set of disks has been stable for m.Quiet. Before that, it is not known
// whether an empty disk is the only one.
func (m *Machine) awaitDisks(ctx context.Context) error {
	known := m.disks()
	for since := time.Now(); time.Since(since) < m.Quiet; {
		if err := sleep(ctx, poll); err != nil {
			return err
		}
		if now := m.disks(); now != known {
			known, since = now, time.Now()
		}
	}
	return nil
}

// disks returns the names of all current block devices as one string, for comparison.
func (m *Machine) disks() string {
	names, _ := os.ReadDir(filepath.Join(m.Sys, "block"))
	out := ""
	for _, n := range names {
		out += n.Name() + " "
	}
	return out
}

func sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}
