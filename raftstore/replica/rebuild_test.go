package replica

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// rebuild calls lose on the old index directory, and then rebuilds the node's index.
func (n *node) rebuild(lose func(dir string)) index.Rebuilt {
	n.tb.Helper()
	n.close()
	lose(n.fs.PathJoin(n.opt.Dir, "index"))

	out, err := RebuildIndex(context.Background(), n.opt, nil, false, func(int64, int64) {})
	if err != nil {
		n.tb.Fatal(err)
	}

	n.open()
	if err := n.fs.RemoveAll(n.fs.PathJoin(n.opt.Dir, OldStoreDir)); err != nil {
		n.tb.Fatal(err)
	}
	return out
}

// TestRebuildIndex loses the index between random epochs, with branches, volumes that reappear,
// forgotten points and compaction. Every retained point reads as before, counts match the entries,
// and the node continues.
func TestRebuildIndex(t *testing.T) {
	for seed := range uint64(*rebuildSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			src := newConvertingSource(t, 700+seed)
			src.addVolume(600<<10 + 512)

			n := newNode(t, vfs.NewMem(), src, func(o *Options) {
				o.builderBytes, o.compactions = []int64{1, 40 << 10, 8 << 20}[seed%3], 3
				if seed%2 == 1 {
					o.Keys = keystest.Ring(t, o.FS, "node/keys")
				}
			})

			var keep []*sourcePoint
			for i := range 14 {
				src.step(len(keep) > 3, keep)
				p := src.seal()
				n.Advance(p.entry)
				n.wait(p, false)
				n.seal()
				keep = src.forget(append(keep, p), p)
				n.Reconcile(src.group, kept(keep))
				n.awaitIdle()
				n.compact()

				if i%5 != 4 {
					continue
				}

				out := n.rebuild(func(dir string) {
					if err := n.fs.RemoveAll(dir); err != nil {
						t.Fatal(err)
					}
				})

				t.Logf("%d packs, %d points, %d of them kept; left out: %v", out.Packs, out.Points, len(keep), out.Left)
				for _, p := range keep {
					n.check(p)
				}

				n.Reconcile(src.group, kept(keep))
				n.awaitIdle()
				n.compact()

				for _, p := range keep {
					n.check(p)
				}

				n.awaitCounts()
			}
		})
	}
}

var rebuildSeeds = flag.Int("rebuild-seeds", 4, "how many seeds TestRebuildIndex runs")

// A rebuild succeeds after an earlier one that built its index but did not move it into place.
func TestRebuildAfterOneThatWasCutOff(t *testing.T) {
	src := newSource(t, 7)
	src.addVolume(64 << 10)
	t.Chdir(t.TempDir())
	n := newNode(t, vfs.Default, src, func(*Options) {}) // the in-memory FS would allow renaming over a directory
	src.step(false, nil)
	p := src.seal()
	n.Advance(p.entry)
	n.wait(p, false)
	n.seal()

	n.rebuild(func(dir string) {
		if err := n.fs.Rename(dir, n.fs.PathJoin(n.opt.Dir, store.RebuiltIndexDir)); err != nil {
			t.Fatal(err)
		}
	})

	n.check(p)
}

// With a bad sector, a rebuild loses only the points that need its pack, even if a frame header is
// affected. A pack that cannot be opened aborts the rebuild without changes; otherwise running as
// the wrong user would lose every point.
func TestRebuildMeetsAnUnreadablePack(t *testing.T) {
	for _, c := range []struct {
		what   string
		op     errorfs.OpKind
		fault  error
		goesOn bool
	}{
		{"bad sector", errorfs.OpFileReadAt, syscall.EIO, true},
		{"no right to open", errorfs.OpOpen, syscall.EACCES, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			src := newSource(t, 1)
			v, n := src.addVolume(1<<20), newNode(t, vfs.NewMem(), src, nil)
			for range 2 { // a pack for each point
				v.write(0, src.random(1<<20))
				p := src.seal()
				n.Advance(p.entry)
				n.wait(p, false)
				n.seal()
			}

			n.close()
			opt := n.opt
			opt.FS = errorfs.Wrap(n.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
				if op.Kind == c.op && op.Offset <= pack.HeaderBytes && strings.HasSuffix(op.Path, storepack.FileName(2)) {
					return c.fault
				}
				return nil
			}))

			out, err := RebuildIndex(t.Context(), opt, nil, false, func(int64, int64) {})
			told, whole := err, src.points
			if c.goesOn {
				told, whole = errors.Join(out.Damaged...), whole[:1]
			}
			if !errors.Is(told, c.fault) || out.Kept != c.goesOn {
				t.Fatalf("%+v, %v", out, err)
			}

			n.open()
			for _, p := range whole {
				n.check(p)
			}
		})
	}
}

// TestRebuildSyncsWhatItAdopts rebuilds the index from a pack that a killed node has not synced,
// and then loses power.
func TestRebuildSyncsWhatItAdopts(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(1<<20).write(0, src.random(1<<20))
	p := src.seal()
	mem := vfs.NewCrashableMem()
	n := newNode(t, mem, src, nil)
	n.Advance(p.entry)
	n.wait(p, false)
	n.close()

	dir := mem.PathJoin(n.opt.Dir, "store")
	name := mem.PathJoin(dir, storepack.FileName(1))
	content, err := durable.ReadFile(mem, name, pack.MaxBytes)
	if err := errors.Join(err, mem.Remove(name), durable.SyncDir(mem, dir)); err != nil {
		t.Fatal(err)
	}

	f, err := mem.Create(name, durable.Category)
	if err != nil {
		t.Fatal(err)
	}

	_, err = f.WriteAt(content, 0)
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	if out, err := RebuildIndex(t.Context(), n.opt, nil, false, func(int64, int64) {}); err != nil || out.Points != 1 {
		t.Fatalf("%+v, %v", out, err)
	}

	newNode(t, mem.CrashClone(vfs.CrashCloneCfg{}), src, nil).check(p)
}
