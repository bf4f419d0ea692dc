package firstboot

import (
	"context"
	"os"
	"path/filepath"
	"time"
)

// poll is how often the disks are looked at while they come.
const poll = 100 * time.Millisecond

// arrive waits until the data disk with this UUID is there, or, when none is known, a seed or a data disk; at most m.Wait: drivers
// find disks in their own time.
func (m *Machine) arrive(ctx context.Context, id string) error {
	for end := time.Now().Add(m.Wait); time.Now().Before(end); {
		if len(m.dataDisks(id)) > 0 || id == "" && len(m.labelled(seedLabels...)) > 0 {
			return nil
		}
		if err := sleep(ctx, poll); err != nil {
			return err
		}
	}
	return nil
}

// awaitDisks waits until no disk has come or gone for m.Quiet. Which one is the only empty one can not be told before.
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

// disks names the disks that are there.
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
