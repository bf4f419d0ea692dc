//weir:race-soak-only
package replica

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/tests/testenv"
)

var shareSeeds = flag.Uint64("share-seeds", 4, "how many seeds the model tests of deduplication run")

func (n *node) must(err error) {
	n.tb.Helper()
	if err != nil {
		n.tb.Fatal(err)
	}
}

// unthrottled allows concurrent compactions and compressors. It also disables the cache, which
// would hide missing content.
func unthrottled(o *Options) {
	o.compactions, o.frameCacheBytes, o.RepackAfter = 3, 1, time.Nanosecond
	o.Workers = 16 // an eighth of them compress even on a busy computer
}

// sibling returns the source of another group for the same node.
func (s *source) sibling() *source {
	other := newSource(s.tb, s.rng.Uint64())
	other.packs = s.packs
	return other
}

// closePacks closes all packs and returns their numbers.
func (n *node) closePacks() []uint32 {
	n.awaitIdle()
	packs := slices.Sorted(maps.Keys(n.store.PackStore.Packs()))
	for _, no := range packs {
		n.must(n.store.PackStore.Finish(no))
	}
	return packs
}

// shrink treats all packs as cold.
func (n *node) shrink() {
	n.tb.Helper()
	n.awaitIdle()
	n.seal()
	n.must(second(n.compactor.ShrinkCold(n.tb.Context(), 0)))
}

// rewriteAll compacts every pack. That empties a pack only if it names all entries that refer to
// it.
func (n *node) rewriteAll() {
	n.tb.Helper()
	for _, no := range n.closePacks() {
		testenv.Until(n.tb, "the pack is closed", func() bool { return n.store.PackStore.Closed(no) || n.store.PackStore.Size(no) == 0 })
		o, err := n.store.Owners()
		n.must(errors.Join(err, n.compactor.CompactPack(n.tb.Context(), o, no), n.deleter.DeleteDead()))
		if live := n.store.Index.Packs.Usage(no).Live; live != 0 {
			n.tb.Fatalf("%d blocks stay in pack %d", live, no)
		}
	}
}

func (n *node) loseIndex() {
	n.tb.Helper()
	n.rebuild(func(dir string) { n.must(n.fs.RemoveAll(dir)) })
}

// awaitCounts waits until the count of each pack matches the entries. They may differ while the
// node compacts.
func (n *node) awaitCounts() {
	n.tb.Helper()
	testenv.Until(n.tb, "the counts agree with the entries", func() bool {
		live := map[uint32]int64{}
		var newer index.Slot
		n.must(n.store.Index.Entries(func(e index.Written, s *index.Slot) error {
			for i, k := range s {
				for form, at := range k.Locs() {
					if at != (index.Loc{}) && (e.Newer == 0 || at != newer[i].Locs()[form]) {
						live[at.Pack]++
					}
				}
			}
			newer = *s
			return nil
		}))

		usage := n.store.Index.Packs.All()
		if !n.totalsMatch(usage) {
			return false
		}

		maps.DeleteFunc(usage, func(_ uint32, u index.Usage) bool { return u.Live == 0 })
		return maps.EqualFunc(live, usage, func(want int64, u index.Usage) bool { return u.Live == want })
	})
}

// totalsMatch compares the running totals with sums over all packs.
func (n *node) totalsMatch(usage map[uint32]index.Usage) bool {
	left, sparse := n.Usage(), map[uint32]index.Usage{}
	for no, u := range usage {
		left.BlocksLive -= u.Live
		left.BlocksTotal -= u.Total
		if u.Live > 0 && 2*u.Live <= u.Total {
			sparse[no] = u
		}
	}

	for _, sizes := range []map[uint32]int64{n.store.PackStore.Packs(), n.store.PackStore.ReferenceFiles()} {
		for _, bytes := range sizes {
			left.PackBytes -= bytes
		}
	}

	return left.BlocksLive == 0 && left.BlocksTotal == 0 && left.PackBytes == 0 && maps.Equal(sparse, n.store.Index.Packs.Sparse())
}

// duplicate writes copies of parts of library, repeated blocks, and content that the same address
// had earlier.
func (s *source) duplicate(library []byte) {
	for range 3 {
		v := s.volumes[s.rng.IntN(len(s.volumes))]
		off, from := s.rng.IntN(len(v.content))&^(leaf.BlockSize-1), s.rng.IntN(len(library))&^(leaf.BlockSize-1)
		content := library[from:]
		switch kind := s.rng.IntN(4); {
		case kind == 0:
			content = bytes.Repeat(content[:leaf.BlockSize], 5)
		case kind == 1 && len(s.points) > 0:
			old := s.points[s.rng.IntN(len(s.points))].content[v.id]
			content = old[min(off, len(old)):]
		}
		v.write(int64(off), content[:min(len(content), len(v.content)-off)])
	}
}

// shareModel is a node with several groups, and the plain images of their retained points.
type shareModel struct {
	*node
	rng      *rand.Rand
	library  []byte
	sources  []*source
	keep     map[*source][]*sourcePoint
	branches bool
}

func (m *shareModel) newGroup(beside *source) *source {
	src := beside.sibling()
	src.addVolume(200<<10 + 512)
	return src
}

func (m *shareModel) reconcile() {
	for src, points := range m.keep {
		m.Reconcile(src.group, kept(points))
	}
	m.awaitIdle()
}

func (m *shareModel) checkAll() {
	m.tb.Helper()
	for _, points := range m.keep {
		for _, p := range points {
			m.check(p)
		}
	}
	m.awaitCounts()
}

func (m *shareModel) step() {
	i := m.rng.IntN(len(m.sources))
	src := m.sources[i]
	src.step(m.branches && len(m.keep[src]) > 1, m.keep[src])
	src.duplicate(m.library)
	src.edit()
	p := m.ingest(src)
	m.keep[src] = append(m.keep[src], p)

	if m.rng.IntN(2) == 0 {
		m.shrink()
	}

	switch op := m.rng.IntN(12); {
	case op < 5:
		m.keep[src] = src.forget(m.keep[src], p)
	case op == 5:
		m.keep[src], m.sources[i] = nil, m.newGroup(src)
	case op == 6:
		m.close()
		m.open()
	case op == 7 || m.branches: // a rebuild needs the records of the points at which the history has branched
		m.closePacks()
		m.compact()
	case op == 8:
		m.rewriteAll()
	case op == 9:
		m.loseReferenceFiles()
	default:
		m.loseIndex()
	}

	m.reconcile()
}

func (m *shareModel) loseReferenceFiles() {
	files := m.store.PackStore.ReferenceFiles()
	m.close()
	for no := range files {
		m.must(m.fs.RemoveAll(fmt.Sprintf("%s/store/%08x.refs", m.opt.Dir, no)))
	}
	m.open()
	m.closePacks()
	m.must(second(m.Scrub(m.tb.Context(), 0)))
}

// TestSharingModel ingests duplicates and edits into three groups, and at random deduplicates,
// deletes points and groups, compacts, restarts, and loses the index or the reference files. Every
// retained point always equals its plain image. Some seeds also deduplicate concurrently.
//
//weir:extra
func TestSharingModel(t *testing.T) {
	for i := range *shareSeeds {
		seed := testenv.Seed(t) + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			src := newSource(t, seed)
			m := &shareModel{
				rng:      src.rng,
				library:  append(src.words(96<<10), src.random(96<<10)...),
				keep:     map[*source][]*sourcePoint{},
				branches: seed%4 == 0,
			}

			m.node = newNode(t, vfs.NewMem(), src, func(o *Options) {
				unthrottled(o)
				o.builderBytes = []int64{1, 40 << 10, 8 << 20}[seed%3]
				if seed%4 == 1 {
					o.Keys = keystest.Ring(t, o.FS, "node/keys")
				}
				if seed%5 == 2 {
					o.ColdAfter = time.Millisecond
				}
			})

			m.sources = []*source{m.newGroup(src), m.newGroup(src), m.newGroup(src)}
			shared, deltas := false, 0
			for range 24 {
				m.step()
				m.checkAll()
				shared = shared || len(m.store.PackStore.ReferenceFiles()) > 0
				deltas += len(m.deltas())
			}

			if !shared || deltas == 0 {
				t.Errorf("shared blocks: %v; deltas: %d", shared, deltas)
			}

			if !m.branches {
				m.rewriteAll()
				m.loseIndex()
				m.checkAll()
			}

			for src := range m.keep {
				m.keep[src] = nil
			}

			m.reconcile()
			testenv.Until(t, "all files are deleted", func() bool {
				m.closePacks()
				m.must(errors.Join(m.deleter.DeleteDead(), m.deleter.DeleteNotes()))
				return m.Usage().PackBytes == 0
			})
		})
	}
}

// uploadAll uploads until the node has no local block. Packs may be compacted into others
// meanwhile.
func (p *pool) uploadAll(n *node) {
	p.tb.Helper()
	testenv.Until(p.tb, "all blocks are in the bucket", func() bool {
		n.mustLift()
		p.indexed(n)
		return n.local() == 0
	})
}

// TestBucketSharingModel uploads duplicates of three groups, deletes points and groups, rewrites
// and deletes objects, and recovers the node from the bucket alone.
//
//weir:extra
func TestBucketSharingModel(t *testing.T) {
	for i := range *shareSeeds / 2 {
		seed := testenv.Seed(t) + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p, first := newPool(t), newSource(t, seed)
			m := &shareModel{
				rng:     first.rng,
				library: append(first.words(96<<10), first.random(96<<10)...),
				keep:    map[*source][]*sourcePoint{},
			}

			m.node = p.node(first, 0, func(o *Options) {
				if unthrottled(o); seed%2 == 1 {
					o.Keys = keystest.Ring(t, o.FS, "node/keys")
				}
			})

			m.sources = []*source{m.newGroup(first), m.newGroup(first), m.newGroup(first)}

			for round := range 12 {
				if round%3 == 2 {
					i := m.rng.IntN(len(m.sources))
					p.deleteGroup(m.node, m.sources[i].group)
					delete(m.keep, m.sources[i])
					m.sources[i] = m.newGroup(first)
				}

				for _, src := range m.sources {
					src.step(len(m.keep[src]) > 2, m.keep[src])
					src.duplicate(m.library)
					newest := m.ingest(src)
					m.keep[src] = src.forget(append(m.keep[src], newest), newest)
				}

				p.uploadAll(m.node)
				m.reconcile()
				m.emptyObjects(p)

				if round%4 == 3 {
					p.remakeAll(m.node, m.sources, true)
					p.indexed(m.node)
				}

				m.checkAll()
			}

			if !m.store.Index.HasReferences() {
				t.Error("no block was shared")
			}
		})
	}
}

// emptyObjects rewrites and deletes objects until none is left that was mostly dead or condemned at
// the start.
func (m *shareModel) emptyObjects(p *pool) {
	m.tb.Helper()
	victims := m.store.Index.Packs.Sparse()
	uploader, manifests := cloud.NewUploader(m.bucket, m.groups, m.deleter), cloud.NewManifestWriter(m.bucket, m.groups, m.deleter)
	testenv.Until(m.tb, "the objects are emptied and deleted", func() bool {
		m.must(uploader.RewriteSparse(m.tb.Context()))
		m.tell(manifests)
		p.collect(m.node)
		for no, o := range p.all {
			if _, sparse := victims[no]; sparse || o.Condemned {
				return false
			}
		}
		return true
	})
}
