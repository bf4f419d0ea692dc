package replica

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// branching is a source with one volume of random content, and the node that stores its points.
type branching struct {
	*node
	src *source
}

// write commits new content for the first two blocks.
func (b branching) write() *sourcePoint {
	b.src.volumes[0].write(0, b.src.random(2*leaf.BlockSize))
	return b.ingest(b.src)
}

// zero commits zeroes for the first block.
func (b branching) zero() *sourcePoint {
	b.src.volumes[0].zero(0, leaf.BlockSize)
	return b.ingest(b.src)
}

// branchFrom commits the unchanged content of p on a new timeline.
func (b branching) branchFrom(p *sourcePoint) *sourcePoint {
	b.src.back(p)
	return b.ingest(b.src)
}

// Each history returns the points that are retained in addition to the first. The others are
// deleted with their packs. The second rebuild shows that a rebuilt index keeps the same records.
func TestRebuildAfterBranches(t *testing.T) {
	for name, history := range map[string]func(branching) []*sourcePoint{
		"the base and the first point of the branch are deleted": func(b branching) []*sourcePoint {
			base, abandoned := b.zero(), b.write()
			b.branchFrom(base)
			return []*sourcePoint{abandoned, b.ingest(b.src)}
		},
		"the abandoned timeline ends with the content of the base": func(b branching) []*sourcePoint {
			base, abandoned := b.zero(), b.write()
			b.zero()
			return []*sourcePoint{abandoned, b.branchFrom(base)}
		},
		"a branch fills a zero block, and is the base of another": func(b branching) []*sourcePoint {
			base := b.zero()
			b.write()
			b.src.back(base)
			filled := b.write()
			return []*sourcePoint{b.zero(), b.branchFrom(filled)}
		},
		"a branch brings back a deleted volume": func(b branching) []*sourcePoint {
			b.zero()
			b.src.volumes[0].write(leaf.BlockSize, b.src.random(leaf.BlockSize))
			base := b.ingest(b.src)
			b.src.addVolume(leaf.BlockSize)
			b.src.dropVolume(0)
			b.ingest(b.src)
			b.branchFrom(base)
			return []*sourcePoint{b.ingest(b.src)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			src := newSource(t, 1)
			b := branching{newNode(t, vfs.NewMem(), src, unthrottled), src}
			first := b.addCopy(src, src.random(copyBytes), 0)
			keep := append([]*sourcePoint{first}, history(b)...)

			for range 2 {
				b.Reconcile(src.group, kept(keep))
				b.rewriteAll()
				b.loseIndex()
				b.checkEach(keep)
			}
		})
	}
}
