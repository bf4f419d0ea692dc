package system

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/tests/testenv"
)

// In sync mode, a host may disconnect while its flush or FUA write waits for an unreachable
// provider. Its session must end and release the volume.
func TestHostLeavesWhileWaitingForCommit(t *testing.T) {
	ctx := testContext(t, time.Minute)
	o := newOrdered(t)
	o.g.SetSync(intercept.SyncMode{On: true})
	defer o.g.ReleaseSync()

	var all sync.WaitGroup
	nbd, iscsi := newLine(t, o.nbd), newLine(t, o.iscsi)
	for _, dial := range []func(context.Context, *rand.Rand) (path, error){
		dialNBDPath(nbd.l.Addr().String()), dialISCSIPath(iscsi.l.Addr().String()),
	} {
		for _, fua := range []bool{false, true} {
			p, err := dial(ctx, rand.New(rand.NewPCG(testenv.Seed(t), 0)))
			if err != nil {
				t.Fatal(err)
			}
			defer p.Close()

			waiting := o.g.SyncStatus().Waiting
			all.Go(func() {
				err := p.WriteAt(bytes.Repeat([]byte{1}, 4096), int64(waiting)*4096, fua)
				if err == nil && (fua || p.Flush() == nil) {
					t.Error("answered without a commit")
				}
			})

			testenv.Until(t, "the write waits for its commit", func() bool { return o.g.SyncStatus().Waiting != waiting })
		}
	}

	o.settle(t, ctx, nbd, iscsi)
	all.Wait()
}
