package protection

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/legacytext"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target/backoff"
)

// checkOldAgent refuses to seal a round that has only a part of a mounted file system. An agent of release 0.5.0 or earlier only
// warns of that, and has the same warning for one member of a mirror, which is usable.
func (m *machine) checkOldAgent(ctx context.Context, id string) error {
	r, _ := m.find(id) // the seal reports the error
	if r == nil || m.stored.Load().Kind != api.SourceServer {
		return nil
	}
	var disks []layout.Disk
	for name, v := range r.volumes {
		disks = append(disks, layout.Disk{View: pointdev.NewReadAhead(v), Name: name, Size: v.Size()})
	}
	sets, _ := layout.FindSets(disks) // after an error, the warning alone decides
	if slices.ContainsFunc(sets, func(s layout.Set) bool { return len(s.Broken) > 0 }) {
		m.awaitReport(ctx, r.began)
	} else if slices.ContainsFunc(sets, func(s layout.Set) bool { return s.Degraded }) {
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

// awaitReport waits a limited time for a report that arrives after since. A short round can end before its warnings are reported.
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
