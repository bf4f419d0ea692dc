package replica

import (
	"context"
	"errors"
	"path/filepath"
	"runtime"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/target"
)

// hangs is a backing whose reads block until it is closed, like an unresponsive server.
type hangs struct {
	disk.Backing
	asked chan struct{} // receives one value per read
	ended chan struct{}
	once  sync.Once
}

func (h *hangs) ReadAt([]byte, int64) error {
	h.asked <- struct{}{}
	<-h.ended
	return errors.New("closed")
}

func (h *hangs) Data(target.Range, func(target.Range) error) error { return nil }
func (h *hangs) Size() (int64, error)                              { return 1 << 20, nil }

func (h *hangs) Close() error {
	h.once.Do(func() { close(h.ended) })
	return nil
}

// A disk whose server never responds does not block adding or detaching other disks, its own
// detachment, or the node's shutdown.
//
//weir:race
func TestHungDiskKeepsNobody(t *testing.T) {
	asked := make(chan struct{}, 16)
	src := newSource(t, 31)
	src.addVolume(1 << 20)

	n := newNode(t, nil, src, func(o *Options) {
		o.OpenBacking = func(ctx context.Context, s DiskSpec, isNew bool) (disk.Backing, bool, error) {
			if s.Kind == disk.NBD {
				return &hangs{asked: asked, ended: make(chan struct{})}, false, nil
			}
			return disk.OpenBacking(ctx, s, isNew)
		}
	})

	spec := func(k disk.Kind, place string) DiskSpec {
		return DiskSpec{ID: ident.NewUUID(), Group: src.group, Volume: src.volumes[0].id, Kind: k, Place: place}
	}

	hung, first, second := spec(disk.NBD, "nbd://hangs/v"), spec(disk.Raw, filepath.Join(t.TempDir(), "1")), spec(disk.Raw, filepath.Join(t.TempDir(), "2"))
	n.SetDisks([]DiskSpec{hung, first})
	src.mutate(8)
	p := src.seal()
	n.Advance(p.entry)
	<-asked

	if err := n.WaitApplied(t.Context(), p.point, first.ID); err != nil {
		t.Fatal(err)
	}

	n.SetDisks([]DiskSpec{hung, second}) // detach one, add another
	if err := n.WaitApplied(t.Context(), p.point, second.ID); err != nil {
		t.Fatal(err)
	}

	n.shows(second, p)
	n.SetDisks([]DiskSpec{second})

	for has := true; has; {
		has = false
		for _, d := range n.Disks() {
			has = has || d.Spec.ID == hung.ID
		}
	}

	hung.ID = ident.NewUUID()
	n.SetDisks([]DiskSpec{hung, second})
	<-asked
	n.close()
}

// A node that holds a group only for a disk drops the group's last point once the disk is detached
// or moves away with its volume.
func TestLastPointGoesWithItsDisk(t *testing.T) {
	src := newSource(t, 32)
	src.addVolume(1 << 20)

	closing := make(chan struct{})
	n := newNode(t, nil, src, func(o *Options) {
		o.OpenBacking = func(ctx context.Context, s DiskSpec, isNew bool) (disk.Backing, bool, error) {
			b, created, err := disk.OpenBacking(ctx, s, isNew)
			return slowToClose{b, closing}, created, err
		}
	})

	n.rawDisk(src, filepath.Join(t.TempDir(), "disk"), "")
	src.mutate(8)
	p := src.seal()
	n.Advance(p.entry)
	n.wait(p, true)

	g, err := n.groups.Get(src.group)
	if err != nil {
		t.Fatal(err)
	}

	news, _ := g.Watch()
	n.SetDisks(nil)
	<-news
	n.Reconcile(src.group, nil)
	n.awaitIdle()
	close(closing)

	for len(n.Disks()) > 0 {
		runtime.Gosched()
	}

	if n.awaitIdle(); !n.Empty() {
		t.Error("the node still has the point that the disk showed")
	}
}

// slowToClose is a backing whose Close waits for a channel.
type slowToClose struct {
	disk.Backing
	until chan struct{}
}

func (s slowToClose) Close() error {
	<-s.until
	return s.Backing.Close()
}
