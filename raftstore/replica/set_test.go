package replica

import (
	"context"
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/weirstor/weir/replicate/codec"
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

// A point whose intake fails after the node has left its group is nothing that the status goes on to complain of.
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
