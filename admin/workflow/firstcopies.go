package workflow

import (
	"context"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
)

// StatusReader reads the status of a daemon.
type StatusReader interface {
	Status(ctx context.Context) (api.Status, error)
}

// firstCopiesPoll is the polling interval of FollowFirstCopies.
const firstCopiesPoll = time.Second

// FollowFirstCopies reports the progress of all first copies of a gateway, until none is left or stop
// is called. A wait passes its own progress to own, which reports it only while no first copy is
// running, because a volume that waits for its turn makes none. own is safe for concurrent use.
func FollowFirstCopies(ctx context.Context, d StatusReader, report func(api.Progress)) (own func(api.Progress), stop func()) {
	var mu sync.Mutex
	var copies *api.FirstCopies
	own = func(p api.Progress) {
		mu.Lock()
		defer mu.Unlock()
		if copies != nil {
			p = api.Progress{
				What:    "first copies",
				Done:    copies.TotalBytes - copies.LeftBytes,
				Total:   copies.TotalBytes,
				Unit:    "bytes",
				Waiting: p.Waiting,
				Outlook: copies.Outlook(),
			}
		}
		report(p)
	}

	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		for backoff.Sleep(ctx, firstCopiesPoll) == nil {
			st, err := d.Status(ctx)
			if err != nil { // the wait itself reports a lasting error
				continue
			}

			mu.Lock()
			copies = st.FirstCopies
			mu.Unlock()
			if st.FirstCopies == nil {
				return
			}
			own(api.Progress{})
		}
	})

	return own, func() {
		cancel()
		polling.Wait()
	}
}
