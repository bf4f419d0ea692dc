package replica

import (
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// A pack with a point record and zeroed blocks is damaged. Whether a scrub or the pack's deletion
// finds that, a rebuild has all points.
func TestLostNotesAreRestored(t *testing.T) {
	for _, harm := range []string{"header", "deleted", "emptied"} {
		for _, finder := range []string{"scrub", "deletion"} {
			t.Run(harm+" "+finder, func(t *testing.T) {
				src := newSource(t, 1)
				n := newNode(t, vfs.NewMem(), src, unthrottled)
				n.addCopy(src, src.random(copyBytes), 0)
				src.volumes[0].zero(leaf.BlockSize, 2*index.SlotBytes)
				n.ingest(src)
				n.close()

				switch path := n.files("store", ".pack")[1]; harm {
				case "header":
					damage(t, n.fs, path, pack.HeaderBytes+8)
				case "deleted":
					n.must(n.fs.Remove(path))
				case "emptied":
					n.must(durable.WriteFile(n.fs, path, "temp", nil))
				}

				n.open()
				if finder == "scrub" {
					mustScrub(t, n)
				} else {
					n.must(n.deleter.DeleteNotes())
					testenv.Until(t, "the pack is forgotten", func() bool { return !n.store.Index.Packs.Known(2) })
				}

				n.loseIndex()
				n.checkEach(src.points)
			})
		}
	}
}

// The pack with the record of a deleted branch is lost together with its summary. A rebuild needs
// that record for all later points, also if the index was rebuilt before.
func TestLostRecordOfDeletedBranchIsRestored(t *testing.T) {
	for name, rebuiltBefore := range map[string]bool{"original index": false, "rebuilt index": true} {
		t.Run(name, func(t *testing.T) {
			src := newSource(t, 1)
			b := branching{newNode(t, vfs.NewMem(), src, unthrottled), src}
			base := b.addCopy(src, src.random(copyBytes), 0)
			abandoned := b.write()
			b.seal()

			b.branchFrom(base)
			b.seal()
			keep := []*sourcePoint{base, abandoned, b.ingest(src)}
			b.seal()
			b.keep(src, keep...)
			b.must(b.deleter.DeleteNotes())
			if rebuiltBefore {
				b.loseIndex()
				b.keep(src, keep...)
			}
			b.close()

			for _, path := range b.files("store", ".pack")[2:] {
				b.must(b.fs.Remove(path))
				b.must(b.fs.RemoveAll(strings.TrimSuffix(path, ".pack") + ".heads"))
			}

			b.open()
			mustScrub(t, b.node)
			b.loseIndex()
			b.checkEach(keep)
		})
	}
}

// A node skips point 2, so its point 3 is a branch. It deletes that branch, and later copies points
// around it.
func TestRebuildAroundDeletedCopy(t *testing.T) {
	setUp := func(t *testing.T) (*node, *source, []*sourcePoint) {
		src, p := newSource(t, 1), []*sourcePoint{nil}
		v := src.addVolume(4 * index.SlotBytes)
		for _, slot := range []int64{0, 1, 2, 3, 1} { // point 5 overwrites the slot of point 2
			v.write(slot*index.SlotBytes, src.random(index.SlotBytes))
			p = append(p, src.seal())
		}

		other := having(t, src, src.points...)
		n := newNode(t, vfs.NewMem(), src, func(o *Options) { unthrottled(o); o.Peer = &peer{other} })
		n.keep(src, p[1])
		n.keep(src, p[1], p[3])
		n.keep(src, p[1], p[3], p[5])
		n.keep(src, p[1], p[5])
		n.awaitGone(p[3])
		n.rewriteAll()
		return n, src, p
	}

	t.Run("the record of a branch that was stored again is not restored", func(t *testing.T) {
		n, src, p := setUp(t)
		for last := 2; last <= 4; last++ {
			n.backfill(src, append(slices.Clone(p[1:last+1]), p[5])...)
		}
		keep := []*sourcePoint{p[1], p[2], p[4], p[5]}
		n.keep(src, keep...)
		n.awaitGone(p[3])

		if !n.store.LostNotes.Add(n.closePacks()[0], 0) {
			t.Fatal("the notes are not written again")
		}
		n.must(n.store.LostNotes.Restore(t.Context()))
		n.loseIndex()
		n.checkEach(keep)
	})

	t.Run("a rebuild and a backfill together restore all points", func(t *testing.T) {
		n, src, p := setUp(t)
		keep := []*sourcePoint{p[1], p[2], p[4], p[5]}
		n.backfill(src, keep...)
		n.loseIndex()
		n.backfill(src, keep...)
	})
}

// Damage that cannot be repaired does not make each scrub write all notes again.
func TestNotesAreRestoredOnce(t *testing.T) {
	src := newSource(t, 1)
	n := newNode(t, vfs.NewMem(), src, unthrottled)
	n.addCopy(src, src.words(copyBytes), 0)
	damage(t, n.fs, n.files("store", ".pack")[0], 1000)
	mustScrub(t, n)
	before := n.Usage().PackBytes
	if r := mustScrub(t, n); len(r.Damages) == 0 || n.Usage().PackBytes != before {
		t.Errorf("the store has grown from %d to %d bytes; damages: %v", before, n.Usage().PackBytes, r.Damages)
	}
}
