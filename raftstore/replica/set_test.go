//weir:race-soak-only
package replica

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestPointsReadBack(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(2<<20 + 512)

	n := newNode(t, vfs.NewMem(), src, nil)
	for i := range 12 {
		if i == 3 {
			src.addVolume(300 << 10)
		}
		if i == 8 {
			src.dropVolume(1)
		}
		src.mutate(20)
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		n.check(p)
	}

	n.close()
	n.open()
	for _, p := range src.points {
		n.check(p)
	}
}

// An ingest error after the node has left the group does not linger in the status.
func TestLeftGroupKeepsNoError(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(1 << 20)

	began, left := make(chan struct{}), make(chan struct{})
	n := newNode(t, vfs.NewMem(), src, func(o *Options) {
		o.Decode = func(context.Context, func(int) ([]byte, error), codec.Target) error {
			close(began)
			<-left
			return errors.New("no luck")
		}
	})

	src.mutate(8)
	n.Advance(src.seal().entry)
	<-began
	n.Reconcile(src.group, nil)
	close(left)

	if n.awaitIdle(); n.Err(src.group) != nil {
		t.Error(n.Err(src.group))
	}
}

// A node dies while ingesting a point, and the group is deleted or moved before it restarts. The
// partial point is deleted too.
func TestLeftGroupKeepsNoUnfinishedPoint(t *testing.T) {
	src := newSource(t, 1)
	v := src.addVolume(1 << 20)

	fs, crashed := vfs.NewCrashableMem(), make(chan vfs.FS)
	var n *node
	n = newNode(t, fs, src, func(o *Options) {
		o.builderBytes = 64 << 10
		o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) error {
			err := codec.Decode(ctx, read, to)
			if len(src.points) == 2 {
				err = errors.Join(err, n.store.Index.Sync())
				crashed <- fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
			}
			return err
		}
	})

	for i := range 2 {
		v.write(0, src.random(512<<10))
		p := src.seal()
		if n.Advance(p.entry); i == 0 {
			n.wait(p, false)
		}
	}

	back := newNode(t, <-crashed, src, nil)
	if u := back.Usage(); u.BlocksLive <= 128 {
		t.Fatalf("%d blocks, and none of the second point", u.BlocksLive)
	}

	back.Reconcile(src.group, nil)
	back.awaitIdle()

	testenv.Eventually(t, "the packs are deleted", func() error { // a compaction in progress postpones that
		if u := back.Usage(); u.BlocksLive != 0 || u.Packs != 0 {
			return fmt.Errorf("left are %+v", u)
		}
		return nil
	})
}
