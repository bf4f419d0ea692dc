package system

import (
	"context"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

// roundLimit is more than any round takes: it has some waits of a minute at most, and all but one take seconds.
const roundLimit = 3 * time.Minute

// watch ends a round that hangs, and says where. A context would not do: it ends no read of a host.
type watch struct {
	mu      sync.Mutex
	daemons []*harness.Daemon // all that were started, also those that have ended
}

func (w *watch) add(d *harness.Daemon) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.daemons = append(w.daemons, d)
}

// during runs do. When that takes more than roundLimit, the test fails and all its processes are ended, so that do returns.
func (w *watch) during(t *testing.T, what string, do func()) {
	t.Helper()
	told := make(chan struct{})
	timer := time.AfterFunc(roundLimit, func() {
		defer close(told)
		w.tell(t, what)
	})
	defer func() {
		if !timer.Stop() {
			<-told
		}
	}()
	do()
}

func (w *watch) tell(t *testing.T, what string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	own := make([]byte, 1<<20)
	t.Logf("the test is at:\n%s", own[:runtime.Stack(own, true)])
	t.Errorf("%s does not end in %v", what, roundLimit)
	alive := slices.DeleteFunc(slices.Clone(w.daemons), func(d *harness.Daemon) bool { return !d.Alive() })
	for _, d := range alive {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		status, err := d.Client.Status(ctx)
		cancel()
		t.Logf("health of %s: %+v, %v", filepath.Base(d.Data), status.Health, err)
		t.Logf("its log ends with:\n%s", d.LogTail())
	}
	var all sync.WaitGroup // at once: the end of one would end what the others wait for
	for _, d := range alive {
		all.Go(func() { t.Logf("%s is at:\n%s", filepath.Base(d.Data), d.Stacks()) })
	}
	all.Wait()
}
