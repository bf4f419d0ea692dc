package replica

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/gc"
	"github.com/weirstor/weir/tests/testenv"
)

// roomy is a file system that reports the given number of free bytes.
type roomy struct {
	vfs.FS
	free uint64
}

func (r roomy) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: r.free}, nil
}

// A large point keeps its light compression while there is enough space. It is recompressed if
// space is short or a group has a quota.
//
//weir:extra
func TestRepackOnlyForSpace(t *testing.T) {
	for _, c := range []struct {
		what            string
		free            uint64
		quota, repacked bool
	}{
		{what: "with space", free: 1 << 30},
		{what: "with little space", free: 16 << 20, repacked: true},
		{what: "with a quota", free: 1 << 30, quota: true, repacked: true},
	} {
		t.Run(c.what, func(t *testing.T) {
			src := newSource(t, 1)
			src.addVolume(5<<20).write(0, src.words(5<<20))
			p := src.seal()

			n := newNode(t, roomy{vfs.NewMem(), c.free}, src, func(o *Options) {
				inHurry(o)
				o.HasQuota = func(g ident.GroupID) bool { return c.quota && g == src.group }
			})

			n.Advance(p.entry)
			n.wait(p, false)
			n.repackNow()

			if loose := n.framesOfType(storepack.TypeLoose); loose == 0 != c.repacked {
				t.Errorf("%d lightly compressed frames are left", loose)
			}

			n.check(p)
		})
	}
}

// repackNow runs one round of recompression beside the node's own compactor, which inHurry keeps
// waiting.
func (n *node) repackNow() {
	n.tb.Helper()
	n.awaitIdle()
	if _, err := gc.NewCompactor(n.store, n.groups, n.deleter).Repack(n.tb.Context()); err != nil {
		n.tb.Fatal(err)
	}
}

// Repeated attempts to store a large point on a full disk must not postpone the recompression of
// earlier data, which is what frees space.
func TestFullDiskIsNoHurry(t *testing.T) {
	src := newSource(t, 1)
	v := src.addVolume(5 << 20)

	var tries atomic.Int64
	n := newNode(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt && strings.Contains(op.Path, "/store/") {
			tries.Add(1)
			return syscall.ENOSPC
		}
		return nil
	})), src, inHurry)

	v.write(0, src.words(5<<20))
	n.Advance(src.seal().entry)
	testenv.Until(t, "the point finds no room", func() bool { return errors.Is(n.Err(src.group), storepack.ErrFull) })
	first, before := n.compactor.UntilIdle(), tries.Load()
	testenv.Until(t, "it is tried again", func() bool { return tries.Load() > before })

	if wait := n.compactor.UntilIdle(); wait > first {
		t.Errorf("the retry has postponed recompression by %v", wait-first)
	}
}
