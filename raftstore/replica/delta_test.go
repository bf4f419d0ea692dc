//weir:race-soak-only

package replica

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/tests/testenv"
)

// edit changes 16 bytes in a third of the blocks of each volume, and returns the number of edits.
func (s *source) edit() (edits int64) {
	for _, v := range s.volumes {
		blocks := len(v.content) / leaf.BlockSize
		for _, block := range s.rng.Perm(blocks)[:blocks/3] {
			v.write(int64(block*leaf.BlockSize+s.rng.IntN(leaf.BlockSize-16)), s.random(16))
			edits++
		}
	}
	return edits
}

// deltas returns the blocks that are stored as deltas, by their locations.
func (n *node) deltas() map[index.Loc]index.Block {
	found := map[index.Loc]index.Block{}
	n.must(n.store.Index.Entries(func(_ index.Written, s *index.Slot) error {
		for _, k := range s {
			if k.IsDelta() {
				found[k.Loc] = k
			}
		}
		return nil
	}))
	return found
}

func (n *node) packPath(no uint32) string {
	return n.fs.PathJoin(n.opt.Dir, "store", storepack.FileName(no))
}

// someDelta returns a block that is stored as a delta.
func (n *node) someDelta() index.Block {
	n.tb.Helper()
	for _, k := range n.deltas() {
		return k
	}
	n.tb.Fatal("no block is stored as a delta")
	return index.Block{}
}

// An edit costs little in the packs and in the quota, whether its base is in the same pack or not.
// Deleting points frees the space.
func TestHistoryOfEditsIsSmall(t *testing.T) {
	for _, samePack := range []bool{false, true} {
		t.Run(fmt.Sprint("same pack ", samePack), func(t *testing.T) {
			const size = 512 << 10
			src := newSource(t, testenv.Seed(t))
			n := newNode(t, vfs.NewMem(), src, unthrottled)
			src.addVolume(size).write(0, src.random(size))
			n.ingest(src)
			n.quotaBytes(src)

			var edits int64
			for range 12 {
				if !samePack {
					n.shrink()
				}
				edits += src.edit()
				n.ingest(src)
			}

			n.shrink()
			n.checkEach(src.points)
			if each := (n.Usage().PackBytes - size) / edits; each > 200 {
				t.Errorf("an edit takes %d bytes", each)
			}
			if rewritten := n.Usage().RewrittenBytes; !samePack && rewritten > 200*edits {
				t.Errorf("%d bytes were rewritten for %d edits", rewritten, edits)
			}

			checkQuota := func(deltas int64) {
				t.Helper()
				if got := n.quotaBytes(src); got < size || got > size+200*deltas {
					t.Errorf("the quota counts %d bytes for %d bytes and %d deltas", got, size, deltas)
				}
			}

			checkQuota(edits)

			newest := src.points[12:]
			n.Reconcile(src.group, kept(newest))
			n.awaitIdle()
			checkQuota(size / leaf.BlockSize)
			n.resume(newest)

			src.volumes[0].zero(0, size)
			n.Reconcile(src.group, kept([]*sourcePoint{n.ingest(src)}))

			testenv.Until(t, "the bases and the deltas are deleted", func() bool {
				n.closePacks()
				n.must(errors.Join(n.deleter.DeleteDead(), n.deleter.DeleteNotes()))
				return n.Usage().PackBytes < 4*leaf.BlockSize
			})
		})
	}
}

// A block that changes at every point gets new bases, so its deltas stay small.
func TestLongHistoryGetsNewBases(t *testing.T) {
	src := newSource(t, 1)
	n := newNode(t, vfs.NewMem(), src, nil)
	n.addCopy(src, src.random(leaf.BlockSize), 0)

	for i := range int64(60) {
		src.volumes[0].write(i*64, src.random(16))
		n.ingest(src)
	}

	n.shrink()
	n.checkEach(src.points)
	if bases := len(src.points) - len(n.deltas()); bases < 2 || bases > 5 {
		t.Errorf("%d versions are whole", bases)
	}
}

// A good block does not become a delta against a damaged base, even if the cache still has that
// base.
func TestDamagedBlockIsNoBase(t *testing.T) {
	src := newSource(t, 1)
	n := newNode(t, vfs.NewMem(), src, nil)
	n.check(n.addCopy(src, src.random(leaf.BlockSize), 0))
	n.shrink()
	src.volumes[0].write(0, src.random(16))
	p := n.ingest(src)
	damage(t, n.fs, n.files("store", ".pack")[0], 2000)
	n.shrink()
	n.close()
	n.open()
	n.check(p)
}

// A later block with the leaf of a base does not take its place in a rebuild.
func TestForgedLeafIsNoBase(t *testing.T) {
	a, b := forgedBlocks(t)
	src := newSource(t, 1)
	n := newNode(t, vfs.NewMem(), src, unthrottled)
	copy(a[1024:], src.random(len(a))) // a common end keeps the leaves equal
	copy(b[1024:], a[1024:])
	n.addCopy(src, a, 0)

	for _, next := range [][]byte{slices.Concat(a[:len(a)-16], src.random(16)), src.random(len(a)), b} {
		src.volumes[0].write(0, next)
		n.ingest(src)
	}

	n.shrink()
	n.someDelta()
	n.loseIndex()
	n.checkEach(src.points)
}

// A standby disk has the only good copy of blocks whose base is damaged. The node stores them again
// before it overwrites them.
func TestStandbyDiskRescuesDeltas(t *testing.T) {
	t.Chdir(t.TempDir()) // for the wire packs of the node
	src := newSource(t, 1)
	n := newNode(t, vfs.Default, src, func(o *Options) {
		unthrottled(o)
		o.Dir = t.TempDir()
	})

	n.addCopy(src, src.random(leaf.BlockSize), 0)
	src.volumes[0].write(0, src.random(16))
	edited := n.ingest(src)
	n.shrink()
	n.rawDisk(src, t.TempDir()+"/standby", "refuse")
	n.wait(edited, true)
	base := n.someDelta().Base
	damage(t, n.fs, n.packPath(base.Pack), int64(base.At)+2000)
	src.volumes[0].zero(0, leaf.BlockSize)
	n.wait(n.ingest(src), true)
	n.check(edited)
}

// A scrub lists the block whose base is damaged, although no point has the base itself, and a
// repair stores that block whole.
func TestScrubFindsDamagedBase(t *testing.T) {
	src := newSource(t, 1)
	n := newNode(t, vfs.NewMem(), src, unthrottled)
	n.addCopy(src, src.random(leaf.BlockSize), 0)
	v := src.volumes[0]
	v.write(0, src.random(16))
	edited := n.ingest(src)
	n.shrink()
	n.Reconcile(src.group, kept(src.points[1:]))
	n.awaitIdle()
	base := n.someDelta().Base
	damage(t, n.fs, n.packPath(base.Pack), int64(base.At)+2000)

	if found := mustScrub(t, n).Damages; len(found) != 1 || !slices.Contains(found[0].Points, edited.point) {
		t.Errorf("the scrub lists %v", found)
	}

	_, _, err := n.Repair(t.Context(), src.group, v.id, 0, v.content)
	n.must(err)
	n.resume(src.points[1:])
}
