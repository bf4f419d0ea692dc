package points

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/cmd/weir/internal/output"
	"github.com/weirstor/weir/target/shell"
)

const (
	commitPoll     = 500 * time.Millisecond
	reasonPatience = 3 * time.Second // how long a snapshot may take before the command says what it waits for
)

// showCommitProgress shows the uncommitted bytes of the groups on b, and why they wait, until stop
// is called. stop waits for the last update.
func showCommitProgress(ctx context.Context, d *client.Client, groups []string, b *output.Bar) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var polling sync.WaitGroup
	polling.Go(func() {
		began, most, causes := time.Now(), int64(0), map[string]bool{}
		tick := time.NewTicker(commitPoll)
		defer tick.Stop()

		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}

			st, err := d.Status(ctx)
			if err != nil {
				continue // the command's own call reports the error
			}

			waiting := slices.DeleteFunc(st.Groups, func(g api.Group) bool { return !slices.ContainsFunc(groups, g.Called) })
			p, left := api.Progress{What: "committing", Unit: "bytes"}, int64(0)
			for _, g := range waiting {
				left += g.Pending.Bytes
			}

			most = max(most, left)
			p.Done, p.Total = most-left, most

			// The figures in a reason keep changing, so each cause is printed once.
			if cause, reason := snapshotWaitsFor(waiting); time.Since(began) >= reasonPatience && !causes[cause] {
				p.Waiting, causes[cause] = reason, true
			}

			b.Report(p)
		}
	})

	return func() {
		cancel()
		polling.Wait()
	}
}

// snapshotWaitsFor says why a snapshot of the groups is not complete. cause identifies the reason
// without its figures.
func snapshotWaitsFor(groups []api.Group) (cause, reason string) {
	for _, g := range groups {
		prefix := "group " + g.Name + ": "
		switch {
		case g.Pending.Epochs == 0:
		case g.Health.Reason != "", g.Error != "":
			return prefix + "fault " + g.Health.Rule, prefix + cmp.Or(g.Health.Reason, g.Error)
		case g.Bottleneck != "":
			return prefix + "lag", prefix + output.Size(g.Pending.Bytes) + " must be sent first: " + g.BottleneckText
		default:
			return prefix + "lag", api.Step(prefix+output.Size(g.Pending.Bytes)+" must be sent first; to see what slows that down, run", "weir group lag "+shell.Word(g.Name))
		}
	}

	return "other", "no writes are waiting to be sent; a hook is running, or the provider has not answered or verified the point yet"
}
