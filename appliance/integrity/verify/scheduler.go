package verify

import (
	"context"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
)

// parallelVolumes is how many volumes share their round trips. Each of them is read in full at both
// sites, so more would slow the hosts down.
const parallelVolumes = 4

// scheduler limits the concurrent steps of one verification. It reports the progress of one step at
// a time, so that the display does not jump between them. It is safe for concurrent use.
type scheduler struct {
	slots  *semaphore.Weighted
	report func(api.Progress)

	mu struct {
		sync.Mutex
		isReporting bool // one of the running steps
	}
}

func newScheduler(report func(api.Progress)) *scheduler {
	return &scheduler{slots: semaphore.NewWeighted(parallelVolumes), report: report}
}

// run calls step once the given number of the parallelVolumes slots are free.
func (s *scheduler) run(ctx context.Context, slots int64, step func(report func(api.Progress)) error) error {
	if err := s.slots.Acquire(ctx, slots); err != nil {
		return apierr.Timeout(ctx, "other volumes were still being verified")
	}
	defer s.slots.Release(slots)

	var isShown bool // guarded by s.mu
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if isShown {
			s.mu.isReporting = false
		}
	}()

	return step(func(p api.Progress) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if isShown || !s.mu.isReporting {
			isShown = true
			s.mu.isReporting = true
			s.report(p)
		}
	})
}
