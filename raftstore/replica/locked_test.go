package replica

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
)

func locked(o *Options) {
	unthrottled(o)
	o.Locked = func(ident.GroupID) bool { return true }
	o.HasLock = o.Locked
}

// TestLockedGroupIsRepairedByDigest checks G18. Each source repairs a locked block if it has the
// block, but not with a forgery.
func TestLockedGroupIsRepairedByDigest(t *testing.T) {
	for _, source := range []string{"gateway", "disk", "update"} {
		for _, forged := range []bool{false, true} {
			t.Run(fmt.Sprint(source, forged), func(t *testing.T) {
				src := newSource(t, 1)
				n, v := newNode(t, nil, src, locked), src.addVolume(2*leaf.BlockSize+512)
				write := func(off int64, b []byte) *sourcePoint {
					v.write(off, b)
					p := n.ingest(src)
					n.wait(p, true)
					n.must(n.scrubber.Digest(t.Context()))
					return p
				}

				if source != "gateway" {
					n.rawDisk(src, filepath.Join(t.TempDir(), "disk"), disk.Refuse)
				}

				original, forgery := forgedBlocks(t)
				write(2*leaf.BlockSize, src.random(512))
				p := write(leaf.BlockSize, original)
				n.seal()

				if forged {
					write(leaf.BlockSize, src.random(leaf.BlockSize))
					write(leaf.BlockSize, forgery)
				}

				write(0, src.random(leaf.BlockSize)) // displaces the cached frame
				n.must(os.Truncate(n.firstPack(t), 0))

				switch source {
				case "gateway":
					_, _, err := n.Repair(t.Context(), src.group, v.id, 0, v.content)
					n.must(err)
				case "update":
					write(0, make([]byte, len(v.content)))
				}

				if r := mustScrub(t, n); (len(r.Damages) > 0) != forged || n.readable(src.points)[p.point] == forged {
					t.Errorf("damages: %+v", r.Damages)
				}
			})
		}
	}
}

// A locked point shares blocks with a group that is then deleted. Its digests survive that, and end
// with the point.
func TestSharingWithALock(t *testing.T) {
	other := newSource(t, 1)
	src, n := other.sibling(), newNode(t, vfs.NewMem(), other, locked)
	original, forgery := forgedBlocks(t)
	common := src.random(copyBytes)
	n.addCopy(other, slices.Concat(forgery, common), 0)
	p := n.addCopy(src, slices.Concat(original, common), 0)
	n.must(n.scrubber.Digest(t.Context()))
	n.shrink()
	wantCopies(t, n.Usage().PackBytes, 1)
	n.Reconcile(other.group, nil)
	n.rewriteAll()
	n.check(p)

	n.close()
	n.must(n.fs.RemoveAll(n.opt.Dir + "/store"))
	n.open()

	v := src.volumes[0]
	for _, content := range [][]byte{other.volumes[0].content, v.content} {
		_, _, err := n.Repair(t.Context(), src.group, v.id, 0, content)
		n.must(err)
	}

	n.check(p)

	volume := n.viewAt(p, v.id).Volume()
	n.Reconcile(src.group, nil)
	n.awaitIdle()

	if d, err := n.store.Index.Digests.Of(volume, 0, 1); err != nil || d != (index.SlotDigests{}) {
		t.Errorf("the digests outlive their point: %v", err)
	}
}

// TestLockedPointIgnoresForgedObject checks G18. A forged block reaches the bucket before the
// locked one. Neither a replica that has the locked block nor a new one uses it.
func TestLockedPointIgnoresForgedObject(t *testing.T) {
	p, src := newPool(t), newSource(t, 1)
	uploader, keeper := p.node(src, 0, locked), p.node(src, 1, locked)
	original, forgery := forgedBlocks(t)
	v := src.addVolume(leaf.BlockSize)
	for _, block := range [][]byte{original, src.random(leaf.BlockSize), forgery} {
		v.write(0, block)
		uploader.Advance(keeper.ingest(src).entry)
	}

	uploader.wait(src.points[2], false)
	uploader.Reconcile(src.group, kept(src.points[2:]))
	p.uploadAll(uploader)
	p.indexed(keeper)
	keeper.checkEach(src.points)

	src.packs.forget()
	late := p.node(src, 2, func(o *Options) { locked(o); o.Peer = &peer{keeper} })
	late.Advance(src.points[0].entry)
	late.wait(src.points[0], false)
	late.check(src.points[0])
}
