package replica

import (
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
