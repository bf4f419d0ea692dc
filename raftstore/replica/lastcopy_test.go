package replica

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/target"
)

func (n *node) firstPack(t *testing.T) string {
	packs, err := filepath.Glob(filepath.Join(n.opt.Dir, "store", "*.pack"))
	if len(packs) == 0 {
		t.Fatalf("no store packs: %v", err)
	}
	return packs[0]
}

// An update of a standby disk replaces the only good copy of blocks whose damage no read has found
// yet. Without digests, a locked group keeps them outside the store until the lock is removed.
func TestUpdateKeepsTheLastCopy(t *testing.T) {
	for _, locked := range []bool{false, true} {
		c := newStandbyCase(t)
		c.locked.Store(locked)
		damage(t, vfs.Default, c.firstPack(t), 1000)
		c.v.write(0, c.src.random(len(c.v.content)))
		c.shows(c.spec, c.ingest(true))

		if r := mustScrub(t, c.node); locked != (len(r.Damages) > 0) {
			t.Errorf("locked %v: the scrub reports %+v", locked, r)
		}

		c.locked.Store(false)
		if r := mustScrub(t, c.node); len(r.Damages) > 0 || len(c.store.DamagedPacks.All()) > 0 {
			t.Errorf("locked %v: damage remains: %+v", locked, r)
		}

		c.check(c.first)
	}
}

// TestLockedPointIgnoresEqualLeaf checks G18. Later content with the leaf of a locked block is
// neither read nor stored in its place.
func TestLockedPointIgnoresEqualLeaf(t *testing.T) {
	c := newStandbyCase(t)
	c.locked.Store(true)
	original, later := forgedBlocks(t)
	c.v.write(0, original)
	p := c.ingest(true)
	c.close() // the next points get new packs
	packs, _ := filepath.Glob(filepath.Join(c.opt.Dir, "store", "*.pack"))
	c.open()
	c.SetDisks([]DiskSpec{c.spec})

	for _, block := range [][]byte{c.src.random(leaf.BlockSize), later} {
		c.v.write(0, block)
		c.ingest(true)
	}

	c.check(p)
	for _, name := range packs {
		if err := os.Truncate(name, 0); err != nil {
			t.Fatal(err)
		}
	}

	r := mustScrub(t, c.node)
	c.readsBut(p, c.v.id, r.Damages)
}

// A new disk is filled past a damaged frame, and gets the rest as soon as any source has it.
func TestNewDiskUsesEverySource(t *testing.T) {
	for _, source := range []string{"detached disk", "gateway", "newest point"} {
		t.Run(source, func(t *testing.T) {
			c := newStandbyCase(t)
			c.detachAll(t)
			if err := os.Rename(c.spec.Place, c.spec.Place+".away"); err != nil {
				t.Fatal(err)
			}

			damage(t, vfs.Default, c.firstPack(t), 1000)
			spec, newest := c.rawDisk(c.src, c.spec.Place+".new", disk.Refuse), c.first
			c.wait(newest, true)

			if lost := c.Disks()[0].Lost; !slices.Equal(lost, []target.Extent{{Len: 64 << 10}}) {
				t.Fatalf("the lost ranges are %v, want the first frame", lost)
			}

			var err error
			switch content := c.first.content[c.v.id]; source {
			case "detached disk":
				err = os.Rename(c.spec.Place+".away", c.spec.Place)
			case "gateway":
				_, _, err = c.Repair(t.Context(), c.src.group, c.v.id, 0, content)
			case "newest point":
				c.detachAll(t)
				for _, b := range [][]byte{make([]byte, 64<<10), content[:64<<10]} {
					c.v.write(0, b)
					newest = c.ingest(false)
				}
				c.check(c.first)
				spec = c.rawDisk(c.src, spec.Place, disk.Refuse)
				c.wait(newest, true)
			}

			if r := mustScrub(t, c.node); err != nil || len(r.Damages) > 0 || len(c.Disks()[0].Lost) > 0 {
				t.Fatalf("scrub %+v, disks %+v: %v", r, c.Disks(), err)
			}

			c.shows(spec, newest)
		})
	}
}

// However many frames an update replaces, it checks them all.
func TestLargeUpdateKeepsTheLastCopy(t *testing.T) {
	const slots = 600
	src := newSource(t, 1)
	v, n := src.addVolume(slots<<12), newNode(t, nil, src, unthrottled)
	v.write(0, src.random(len(v.content)))
	first := n.ingest(src)
	n.close()
	n.must(os.Truncate(n.firstPack(t), 0))
	n.open()
	_, _, err := n.Repair(t.Context(), src.group, v.id, 0, v.content) // gives each block its own frame
	n.must(err)
	n.rawDisk(src, filepath.Join(t.TempDir(), "disk"), disk.Refuse)
	n.wait(first, true)
	mustScrub(t, n)
	var last [1]index.Block
	n.must(n.viewAt(first, v.id).Blocks(slots-1, last[:]))
	damage(t, n.fs, n.store.Path("store", storepack.FileName(last[0].Loc.Pack)), int64(last[0].Loc.At)+100)
	v.zero(0, slots<<12)
	n.wait(n.ingest(src), true)
	n.check(first)
}

// The stored copy of the replaced blocks is in an object that is damaged, or that never becomes
// reachable again.
func TestUpdateKeepsTheLastCopyOfAnObject(t *testing.T) {
	for _, fault := range []string{"none", "damaged", "unreachable"} {
		t.Run(fault, func(t *testing.T) {
			p, src := newPool(t), newSource(t, 1)
			n, dir := p.node(src, 0, unthrottled), t.TempDir()
			first := n.addCopy(src, src.random(copyBytes), 0)
			n.must(n.fs.MkdirAll(dir, 0o700)) // for the sidecar
			n.rawDisk(src, filepath.Join(dir, "disk"), disk.Refuse)
			n.wait(first, true)
			p.uploadAll(n)
			p.mem.Away(fault == "unreachable")

			if fault == "damaged" {
				p.mem.Flip(p.mem.Names("/packs/")[0], copyBytes-5000)
			}

			src.volumes[0].zero(0, copyBytes)
			n.wait(n.ingest(src), true)
			n.check(first)

			if (n.local() == 0) != (fault == "none") {
				t.Errorf("%d blocks were stored again", n.local())
			}
		})
	}
}
