package protectservice

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/legacytext"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

// checkOldAgent refuses to seal a round that has only a part of a mounted file system. An agent of
// release 0.5.0 or earlier only warns of that, and has the same warning for one member of a mirror,
// which is usable. The check reads a few headers of the local copy, which every server has.
func (m *machine) checkOldAgent(ctx context.Context, id string) error {
	r, _ := m.find(id) // the seal reports the error
	if r == nil || m.stored.Load().Kind != api.SourceServer {
		return nil
	}

	var disks []layout.Disk
	for name, v := range r.volumes {
		disks = append(disks, layout.Disk{View: inspectedVolume{v}, Name: name, Size: v.Size()})
	}

	sets, _ := layout.FindSets(disks) // after an error, the warning alone decides
	broken := slices.ContainsFunc(sets, func(s layout.Set) bool { return len(s.Broken) > 0 })
	if wasBroken := m.brokenLayout.Swap(broken); broken && !wasBroken {
		m.awaitReport(ctx, r.began)
	}
	if !broken && slices.ContainsFunc(sets, func(s layout.Set) bool { return s.Degraded }) {
		return nil
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if !slices.ContainsFunc(m.report.Warnings, legacytext.PartlyProtected) {
		return nil
	}

	return api.Advise(fmt.Errorf("%w: a file system of machine %s also lies on a disk that is not protected", api.ErrConflict, m.name),
		"protect that disk too; a current agent does so by itself, unless the disks were named")
}

// inspectedVolume reads a volume without counting the reads as a host's.
type inspectedVolume struct{ volume *intercept.Volume }

func (v inspectedVolume) ReadAt(p []byte, off int64) error { return v.volume.Inspect(p, off) }

// awaitReport waits a limited time for a report that arrives after since. A short round can end
// before its warnings are reported.
func (m *machine) awaitReport(ctx context.Context, since time.Time) {
	ctx, cancel := context.WithTimeout(ctx, 2*reportWait)
	defer cancel()
	for {
		m.mu.Lock()
		arrived := m.reported.After(since)
		m.mu.Unlock()
		if arrived || backoff.Sleep(ctx, confirmWait) != nil {
			return
		}
	}
}
