//weir:race-soak-only
package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/tests/testenv"
)

// withDuplicates returns a node with two groups that have the same content, and the points of the
// second one. That group also repeats a block within a slot, returns to content that it had before,
// and then edits it, so that the shared blocks become bases.
func withDuplicates(t *testing.T, fs vfs.FS) (n *node, first *source, points []*sourcePoint) {
	first = newSource(t, 1)
	src, content := first.sibling(), first.words(128<<10)
	n = newNode(t, fs, first, unthrottled)
	n.addCopy(first, content, 0)
	content = slices.Concat(content[:leaf.BlockSize], content)
	n.addCopy(src, content, 0)

	for _, next := range [][]byte{src.words(32 << 10), content} {
		src.volumes[0].write(0, next)
		n.ingest(src)
	}

	for range 2 {
		src.edit()
		n.ingest(src)
	}

	n.seal()
	return n, first, src.points
}

func (n *node) checkEach(points []*sourcePoint) {
	n.tb.Helper()
	for _, p := range points {
		n.check(p)
	}
}

func (n *node) files(dir, suffix string) (paths []string) {
	names, err := n.fs.List(n.fs.PathJoin(n.opt.Dir, dir))
	n.must(err)
	for _, name := range slices.Sorted(slices.Values(names)) {
		if strings.HasSuffix(name, suffix) {
			paths = append(paths, n.fs.PathJoin(n.opt.Dir, dir, name))
		}
	}
	return paths
}

func cloneFS(t *testing.T, from vfs.FS) vfs.FS {
	to := vfs.NewMem()
	if _, err := vfs.Clone(from, to, "node", "node"); err != nil {
		t.Fatal(err)
	}
	return to
}

// resume checks that a node can finish its work after a fault, and that its packs then suffice for
// a rebuild.
func (n *node) resume(points []*sourcePoint) {
	n.tb.Helper()
	n.checkEach(points)
	n.shrink()
	n.rewriteAll()
	n.awaitCounts()
	n.loseIndex()
	n.checkEach(points)
}

// The power fails while blocks are shared or become deltas, the group with the originals is
// deleted, the packs are compacted, and a reference file is restored. The other group's points
// survive, also if the index is lost at the same time.
func TestSharingCrashAtEveryOperation(t *testing.T) {
	rec := durabletest.New(t, testenv.Seed(t))
	if testing.Short() {
		rec.Stride = 7
	}

	var damaged atomic.Bool
	rec.See = func() any { return damaged.Load() }
	n, first, points := withDuplicates(t, rec)
	rec.Start()
	n.shrink()
	n.someDelta()
	n.Reconcile(first.group, nil)
	n.rewriteAll()
	damaged.Store(true)
	damage(t, n.fs, n.files("store", ".refs")[0], 20)
	mustScrub(t, n)

	for _, c := range rec.Stop() {
		t.Run(fmt.Sprint(c.Op), func(t *testing.T) {
			if !c.Seen.(bool) {
				fs := cloneFS(t, c.FS)
				if _, err := RebuildIndex(t.Context(), Options{Dir: n.opt.Dir, FS: fs}, nil, false, func(int64, int64) {}); err != nil {
					t.Fatal(err)
				}
				newNode(t, fs, first, unthrottled).checkEach(points)
			}
			newNode(t, c.FS, first, unthrottled).resume(points)
		})
	}
}

// One operation on the store's files fails while blocks are shared and compacted.
func TestSharingErrorAtEveryOperation(t *testing.T) {
	n, first, points := withDuplicates(t, vfs.NewMem())
	n.close()
	stride := int64(1)
	if testing.Short() {
		stride = 23
	}

	for op, reached := int64(1), true; reached; op += stride {
		reached = false
		t.Run(fmt.Sprint(op), func(t *testing.T) {
			var left atomic.Int64
			n := newNode(t, errorfs.Wrap(cloneFS(t, n.fs), errorfs.InjectorFunc(func(o errorfs.Op) error {
				if strings.Contains(o.Path, "/store") && left.Add(-1) == 0 {
					return []error{syscall.EIO, syscall.ENOSPC}[op%2]
				}
				return nil
			})), first, unthrottled)

			left.Store(op)
			_, err := n.compactor.ShrinkCold(t.Context(), 0)
			owners, ownersErr := n.store.Owners()
			n.must(ownersErr)

			for _, no := range n.closePacks() {
				err = errors.Join(err, n.compactor.CompactPack(t.Context(), owners, no), n.deleter.DeleteDead())
			}

			t.Log(err)
			reached = left.Swap(0) <= 0
			n.resume(points)
		})
	}
}

// readable returns the points that can be read in full. None may have wrong content.
func (n *node) readable(points []*sourcePoint) map[ident.Point]bool {
	good := map[ident.Point]bool{}
	for _, p := range points {
		q, err := n.Point(p.point)
		n.must(err)

		for id, want := range p.content {
			got := make([]byte, len(want))
			if q.ReadAt(id, got, 0) != nil {
				continue
			}
			good[p.point] = true
			if !bytes.Equal(got, want) {
				n.tb.Fatalf("point %d has wrong content", p.entry.Number)
			}
		}
	}

	return good
}

// Each file with shared content, references or deltas is damaged in several ways. A scrub reports
// exactly the points that cannot be read, in both groups. After their repair, the packs suffice for
// a rebuild.
//
//weir:extra
func TestSharedDamageSweep(t *testing.T) {
	n, first, points := withDuplicates(t, vfs.NewMem())
	points = append(points, first.points...)
	n.shrink()
	deltas := n.packPath(n.someDelta().Loc.Pack)
	n.close()

	references := n.files("store", ".refs")[0]
	for _, path := range []string{references, strings.TrimSuffix(references, "refs") + "pack", deltas} {
		for name, harm := range map[string]func([]byte) []byte{
			"bit at the start": func(b []byte) []byte { b[100] ^= 1; return b },
			"bit at the end":   func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
			"zeroed":           func(b []byte) []byte { clear(b[len(b)/3 : len(b)/2]); return b },
			"truncated":        func(b []byte) []byte { return b[:len(b)/2] },
			"deleted":          nil,
		} {
			t.Run(path+" "+name, func(t *testing.T) {
				fs := cloneFS(t, n.fs)
				b, err := durable.ReadFile(fs, path, 1<<20)
				if err = errors.Join(err, fs.Remove(path)); err == nil && harm != nil {
					err = durable.WriteFile(fs, path, "temp", harm(b))
				}

				n := newNode(t, fs, first, unthrottled)
				n.must(err)
				good, report := n.readable(points), mustScrub(t, n)
				harmless := path == references || name == "bit at the end" && path != deltas // that pack ends with a point record
				if (len(good) == len(points)) != harmless {
					t.Errorf("%d of %d points can be read", len(good), len(points))
				}

				for _, p := range points {
					if reported := slices.ContainsFunc(report.Damages, func(d Damage) bool { return slices.Contains(d.Points, p.point) }); reported == good[p.point] {
						t.Errorf("point %v: reported %v, readable %v", p.point, reported, good[p.point])
					}
					for id, content := range p.content {
						_, _, err := n.Repair(t.Context(), p.point.Group, id, 0, content)
						n.must(err)
					}
				}

				n.checkEach(points)
				n.loseIndex()
				n.resume(points)
			})
		}
	}
}

// A good block is not replaced with a reference to a damaged copy, even if the cache still has that
// copy.
func TestDamagedCopyIsNotShared(t *testing.T) {
	p, src := newPool(t), newSource(t, 1)
	local, remote := newNode(t, vfs.NewMem(), src, nil), p.node(src, 0, nil)
	content := src.random(copyBytes)
	for i := range 2 {
		q := local.addCopy(src, content, 0)
		local.shrink()
		remote.Advance(q.entry)
		remote.wait(q, false)
		p.uploadAll(remote)
		if i == 0 {
			remote.check(q)
			damage(t, local.fs, local.files("store", ".pack")[0], 5000)
			p.mem.Flip(p.mem.Names("/packs/")[0], 5000)
			src.dropVolume(0)
		}
	}

	for _, n := range []*node{local, remote} {
		n.close()
		n.open()
		p.join(n)
		n.check(src.points[1])
	}
}

// The index loses the end of its log after the blocks have moved. The node must not take their new
// pack for garbage.
func TestLostMoveIsNoticed(t *testing.T) {
	n, first, points := withDuplicates(t, vfs.NewMem())
	n.must(n.store.Index.Sync())
	logs := n.files("index", ".log")
	path := logs[len(logs)-1]
	before, err := durable.ReadFile(n.fs, path, 1<<20)
	n.shrink()
	n.close()
	n.must(errors.Join(err, durable.WriteFile(n.fs, path, "temp", before)))

	if s, err := Open(n.opt); !errors.Is(err, index.ErrDamaged) {
		t.Fatalf("opened with an outdated index: %v, %v", err, s.Close())
	}

	n.must(second(RebuildIndex(t.Context(), n.opt, nil, false, func(int64, int64) {})))
	newNode(t, n.fs, first, nil).checkEach(points)
}

// A point stores blocks and then replaces them with duplicates. A rebuild must prefer the
// references, although their pack is older.
func TestReferenceReplacesEarlierFrameOfItsPoint(t *testing.T) {
	a := newSource(t, 1)
	b, content := a.sibling(), a.random(copyBytes)
	var n *node
	n = newNode(t, vfs.NewMem(), a, func(o *Options) {
		o.builderBytes = 1

		o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) (err error) {
			if len(b.points) > 0 {
				v := b.volumes[0]
				early := slices.Concat(v.content[:copyBytes], b.random(leaf.BlockSize))
				err = errors.Join(to.Emit(codec.Chunk{
					Volume: v.id,
					Len:    int64(len(early)),
					Data:   early,
				}), n.store.PackStore.FinishPack())
			}
			return errors.Join(err, codec.Decode(ctx, read, to))
		}
	})

	n.addCopy(a, content, 0)
	p := n.addCopy(b, slices.Concat(b.random(copyBytes), content), 0)
	n.shrink()
	wantCopies(t, n.Usage().PackBytes, 2)
	n.loseIndex()
	n.check(p)
}
