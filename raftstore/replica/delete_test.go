package replica

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// All of a group's data in a store pack is forgotten while another group's point, last appended to
// the same pack, is being synced. That point is complete before the pack is considered for
// deletion, and must survive.
//
//weir:race
func TestDeleteBesideAnIntake(t *testing.T) {
	a, b := newSource(t, 900), newSource(t, 901)
	ours, theirs := a.addVolume(64<<10), b.addVolume(64<<10)
	var n *node
	var late *sourcePoint
	var armed atomic.Bool
	syncing, synced := make(chan struct{}), make(chan struct{})
	begun, end := sync.OnceFunc(func() { close(syncing) }), sync.OnceFunc(func() { close(synced) })
	disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		switch {
		case !armed.Load():
		case op.Kind == errorfs.OpFileSyncData && strings.HasSuffix(op.Path, storepack.FileName(2)):
			begun()
			<-synced
		case op.Kind == errorfs.OpRemove && strings.HasSuffix(op.Path, storepack.FileName(1)):
			end()
			_ = n.WaitApplied(t.Context(), late.point) // the check below reports any failure
		}
		return nil
	}))

	n = newNode(t, disk, a, func(o *Options) {
		o.Fetch = func(_ context.Context, _ ident.GroupID, id pack.ID) ([]byte, error) {
			for _, s := range []*source{a, b} {
				if p := s.packs.get(id); p != nil {
					return p, nil
				}
			}
			return nil, packs.ErrNotFound
		}
	})
	defer end()

	overwrite := func() *sourcePoint {
		ours.write(0, a.random(64<<10))
		p := a.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		return p
	}

	overwrite()
	n.seal()
	overwrite()
	theirs.write(0, b.random(64<<10))
	late = b.seal()
	armed.Store(true)
	n.Advance(late.entry)
	<-syncing
	n.seal()
	last := overwrite()
	n.Reconcile(a.group, kept([]*sourcePoint{last}))
	n.wait(late, false)
	n.awaitIdle()
	n.check(late)
	n.check(last)
}

// Store packs that were skipped because deleting another one failed are deleted later.
func TestDeleteAfterAnError(t *testing.T) {
	src := newSource(t, 902)
	v := src.addVolume(64 << 10)

	var failing atomic.Bool
	disk := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if failing.Load() && op.Kind == errorfs.OpRemove && strings.HasSuffix(op.Path, ".pack") {
			return errorfs.ErrInjected
		}
		return nil
	}))

	n := newNode(t, disk, src, nil)
	overwrite := func() *sourcePoint {
		v.write(0, src.random(64<<10))
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		n.seal()
		return p
	}

	for range 4 {
		overwrite()
	}

	failing.Store(true)
	last := overwrite()
	n.Reconcile(src.group, kept([]*sourcePoint{last}))
	n.awaitIdle()
	failing.Store(false)
	last = overwrite()
	n.Reconcile(src.group, kept([]*sourcePoint{last}))
	n.awaitIdle()
	n.check(last)

	testenv.Eventually(t, "the packs are deleted", func() error { // a compaction in progress postpones that
		if u := n.Usage(); u.Packs > 1 {
			return fmt.Errorf("left are %+v", u)
		}
		return nil
	})
}

// A pack that holds only records of retained points is left alone, at startup and later. It is
// deleted after those points.
func TestPackOfRecords(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(4096)
	n := newNode(t, vfs.NewMem(), src, nil)
	for range 10 {
		n.Advance(src.seal().entry)
	}

	n.wait(src.points[9], false)
	n.close()
	n.open()

	if err := n.deleter.DeleteNotes(); err != nil || n.store.PackStore.Size(1) == 0 || n.Usage().Packs != 1 {
		t.Fatalf("the records were written again: %v, %v", n.store.PackStore.Packs(), err)
	}

	n.Reconcile(src.group, kept(src.points[8:]))
	n.awaitIdle()
	if err := n.deleter.DeleteNotes(); err != nil || n.store.PackStore.Size(1) != 0 || n.framesOfType(storepack.TypePoint) != 2 {
		t.Fatalf("want a new pack of two records: %v, %v", n.store.PackStore.Packs(), err)
	}
}
