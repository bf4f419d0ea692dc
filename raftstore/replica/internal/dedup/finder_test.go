package dedup

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	mib         = 1 << 20 / leaf.BlockSize // in blocks
	queryBlocks = 32 * mib                 // as at a gateway

	// maskOf16TiB is the mask of the sample of a node that stores 16 TiB.
	maskOf16TiB = 16<<40/leaf.BlockSize/anchorsMax - 1
)

// testNode is a Finder with an index, in which each group has one volume of the same number.
type testNode struct {
	*Finder
	t      *testing.T
	random *rand.Rand
	heads  []*store.Point
}

func newTestNode(t *testing.T) *testNode {
	db, err := index.Open("index", index.Options{FS: vfs.NewMem()})
	n := &testNode{Finder: NewFinder(&store.Store{Index: db}, nil), t: t, random: testenv.Rand(t)}
	n.must(err)
	t.Cleanup(func() { n.must(db.Close()) })
	return n
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) newData(blocks int) []leaf.Leaf {
	data := make([]leaf.Leaf, blocks)
	for i := range data {
		data[i] = leaf.Leaf(n.random.Uint64() | 1<<63)
	}
	return data
}

// write adds a point to a volume. The slots from the block first on must be empty.
func (n *testNode) write(volume uint32, first int, data []leaf.Leaf) {
	point := &index.Point{Number: 1, Volumes: []index.Volume{{Number: volume, Size: 1 << 40}}}
	point.Group = ident.GroupID{UUID: ident.UUID{byte(volume)}}
	if i := slices.IndexFunc(n.heads, func(h *store.Point) bool { return h.Group == point.Group }); i >= 0 {
		point.Base = n.heads[i].Number
		point.Number = point.Base + 1
		n.heads = slices.Delete(n.heads, i, i+1)
	}
	point.End = ident.Seq(point.Number)

	w, err := n.s.Index.Begin(point.Group, point.Number)
	n.must(err)
	slot := uint64(first / index.SlotBlocks)
	for leaves := range slices.Chunk(data, index.SlotBlocks) {
		var content index.Slot
		for i, l := range leaves {
			if l != 0 {
				content[i] = index.Block{Leaf: l, Loc: index.Loc{Ref: storepack.Ref{Pack: 1, At: 10, Len: 50}}}
			}
		}
		n.must(w.PutSlot(volume, slot, &index.Slot{}, nil, &content))
		slot++
	}

	n.must(w.Commit(point))
	n.heads = append(n.heads, &store.Point{Point: point})
}

// unlimited is the steps of a query that has time to scan everything.
const unlimited = 1 << 30

// missed asks for data as another group, and returns the number of blocks that are not found. Each
// query has time for the given steps of the scan.
func (n *testNode) missed(data []leaf.Leaf, steps int) (blocks int) {
	for query := range slices.Chunk(data, queryBlocks) {
		left := steps
		n.must(n.learn(n.heads, func() bool { left--; return left >= 0 }))

		places, err := n.find(ident.GroupID{}, n.heads, query)
		n.must(err)
		for i, at := range places {
			if at.IsZero() && query[i] != 0 {
				blocks++
			}
		}
	}
	return blocks
}

// The sample of 16 TiB has one anchor in 32 MiB, which by itself finds a thirtieth of a volume. The
// chance that the first 16 queries have no match is one in nine million.
func TestThinSampleFindsSharedData(t *testing.T) {
	n := newTestNode(t)
	n.sample.mask = maskOf16TiB
	template := n.newData(2048 * mib)
	n.write(1, 0, template)

	if missed := n.missed(template, unlimited); missed > 16*queryBlocks {
		t.Errorf("of a clone of 2048 MiB, %d MiB are not found", missed/mib)
	}

	// Another file system has the same files in other places.
	n.vicinity = &vicinity{}
	n.Share(1)
	files := slices.Collect(slices.Chunk(template, mib/4))
	n.random.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	if missed := n.missed(slices.Concat(files...), unlimited); missed > len(template)/2 {
		t.Errorf("of 2048 MiB in another order, %d MiB are not found", missed/mib)
	}
}

func TestVicinityHasLaterWrites(t *testing.T) {
	n := newTestNode(t)
	n.sample.mask = 63
	n.write(1, 0, n.newData(mib))
	first := n.newData(8 * mib)
	n.write(1, mib, first)
	n.missed(first, unlimited)

	later := slices.DeleteFunc(n.newData(4*mib), func(l leaf.Leaf) bool { return l&n.sample.mask == 0 })[:2*mib]
	n.write(1, 16*mib, later)
	if missed := n.missed(later, unlimited); missed != 0 {
		t.Errorf("%d blocks that were written near a match are not found", missed)
	}
}

func TestAnchorsStayWithinTheirLimit(t *testing.T) {
	n := newTestNode(t)
	const domains = 64
	n.Share(domains)
	data := n.newData(512 * mib)
	n.write(1, 0, data)

	n.missed(data, unlimited)
	held := len(n.sample.anchors) + len(n.vicinity.current.anchors) + len(n.vicinity.previous.anchors)
	if limit := anchorsMax / domains * 3 / 2; held > limit || len(n.vicinity.previous.anchors) == 0 {
		t.Errorf("%d anchors are held, want at most %d, and some of them in the previous generation", held, limit)
	}
}

// A restarted node has scanned nothing, and its first query cannot scan everything.
func TestScanBeginsWithTheNewestVolumes(t *testing.T) {
	n := newTestNode(t)
	const stepBlocks = stepSlots * index.SlotBlocks
	server := n.newData(8 * mib)
	n.write(1, 0, n.newData(stepBlocks))
	n.write(2, 0, server)
	n.write(3, 0, n.newData(2*stepBlocks))

	if missed := n.missed(server, 2); missed != 0 {
		t.Errorf("%d blocks of a recent volume are not found", missed)
	}
}

func TestInterruptedScanMissesNoWrite(t *testing.T) {
	n := newTestNode(t)
	n.write(1, 8*mib, n.newData(stepSlots*index.SlotBlocks+mib))
	n.missed(n.newData(1), 1)

	behindTheScan := n.newData(4 * mib)
	n.write(1, 0, behindTheScan)
	if missed := n.missed(behindTheScan, unlimited); missed != 0 {
		t.Errorf("%d blocks that were written during the scan are not found", missed)
	}
}
