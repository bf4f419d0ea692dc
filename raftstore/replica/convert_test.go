package replica

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// newConvertingSource returns a source whose volumes start without keyed leaves.
func newConvertingSource(tb testing.TB, seed uint64) *source {
	s := newSource(tb, seed)
	s.initial = leaf.Scheme{}
	s.pieces = rand.New(rand.NewPCG(seed, 2))
	return s
}

// convertSome may advance the boundaries for the next point, and write colliding blocks.
func (s *source) convertSome() {
	if s.pieces == nil {
		return
	}

	a, b := leaftest.Colliding(s.tb)
	for _, v := range s.volumes {
		blocks := int64(len(v.content)) / leaf.BlockSize
		for block := int64(1); s.collide && block < blocks; block += 11 {
			if s.pieces.IntN(2) == 0 {
				v.write(block*leaf.BlockSize, [][]byte{a, b}[s.pieces.IntN(2)])
			}
		}

		if s.pieces.IntN(2) == 0 {
			v.scheme = testKey.Below(v.scheme.Boundary + 1 + s.pieces.Int64N(1+blocks/2))
		}
		if v.scheme.Boundary > blocks {
			v.scheme = testKey.Scheme()
		}
	}
}

// tagOf returns the GMAC of a block under testKey.
func tagOf(block []byte) []byte {
	key, _ := aes.NewCipher(testKey.Bytes()[:16])
	gmac, _ := cipher.NewGCM(key)
	return gmac.Seal(nil, make([]byte, 12), nil, block)
}

// forceTag changes the first 16 bytes of a block so that it has the given tag, as a gateway can.
// GMAC is linear, so Gaussian elimination finds those bytes.
func forceTag(block, tag []byte) {
	var pivots [128][]byte // each is a change of the tag, followed by the change of the block
	reduce := func(row []byte) {
		for i := range pivots {
			if row[i/8]>>(i%8)&1 == 0 {
				continue
			}
			if pivots[i] == nil {
				pivots[i] = row
				return
			}
			subtle.XORBytes(row, row, pivots[i])
		}
	}

	for bit := range 128 {
		row := make([]byte, 16+leaf.BlockSize)
		row[16+bit/8] = 1 << (bit % 8)
		subtle.XORBytes(row, tagOf(row[16:]), tagOf(leaf.ZeroPage[:]))
		reduce(row)
	}

	row := make([]byte, 16+leaf.BlockSize)
	subtle.XORBytes(row, tagOf(block), tag)
	reduce(row)
	subtle.XORBytes(block, block, row[16:])
}

// forgedBlocks returns two blocks that have one leaf under testKey. They differ only in their first
// 17 bytes.
func forgedBlocks(tb testing.TB) (a, b []byte) {
	a = bytes.Repeat([]byte{1}, leaf.BlockSize)
	b = bytes.Clone(a)
	b[16]++
	forceTag(b, tagOf(a))

	if testKey.Of(a) != testKey.Of(b) {
		tb.Fatal("the leaves differ")
	}
	return a, b
}

// withKeyedLeaf returns a block that has the leaf l under testKey.
func withKeyedLeaf(tb testing.TB, l leaf.Leaf) []byte {
	tag := make([]byte, 16)
	binary.LittleEndian.PutUint64(tag, uint64(l))
	final, _ := aes.NewCipher(testKey.Bytes()[16:])
	final.Decrypt(tag, tag)

	block := bytes.Repeat([]byte{1}, leaf.BlockSize)
	forceTag(block, tag)
	if testKey.Of(block) != l {
		tb.Fatal("the leaves differ")
	}
	return block
}

// collisionAt is the offset of the colliding block in the volume of unconverted.
const collisionAt = 20 * leaf.BlockSize

// unconverted returns a source whose first point has a volume without keyed leaves. The volume has
// random content, a hole, a short last block, and one of two colliding blocks.
func unconverted(t *testing.T) (*source, *sourceVolume) {
	src := newConvertingSource(t, 1)
	v := src.addVolume(64*leaf.BlockSize + 512)
	v.write(0, src.random(len(v.content)))
	v.zero(30*leaf.BlockSize, 20*leaf.BlockSize)

	right, _ := leaftest.Colliding(t)
	v.write(collisionAt, right)
	src.seal()
	return src, v
}

// missesCollision makes a node store the other one of the colliding blocks.
func missesCollision(t *testing.T, o *Options) {
	right, wrong := leaftest.Colliding(t)
	o.Decode = func(ctx context.Context, read func(int) ([]byte, error), to codec.Target) error {
		emit := to.Emit
		to.Emit = func(c codec.Chunk) error {
			if to.Scheme(c.Volume) == (leaf.Scheme{}) {
				c.Data = bytes.ReplaceAll(c.Data, right, wrong)
				c.Whole = nil
			}
			return emit(c)
		}
		return codec.Decode(ctx, read, to)
	}
}

func (n *node) reader(p *sourcePoint) *Point {
	n.tb.Helper()
	q, err := n.Point(p.point)
	n.must(err)
	return q
}

// A conversion changes no content and no class. The blocks become small deltas, even without
// deduplication, and can be read after a restart and after a rebuild of the index.
func TestConversionChangesOnlyLeaves(t *testing.T) {
	src, v := unconverted(t)
	v.write(leaf.BlockSize+9, src.random(8))
	src.seal()
	for _, boundary := range []int64{21, leaf.AllBlocks} {
		v.scheme = testKey.Below(boundary)
		src.seal()
	}

	n := newNode(t, vfs.NewMem(), src, func(o *Options) { unthrottled(o); o.Domain = nil })
	n.keep(src, src.points...)
	classes, err := n.reader(src.points[1]).Content(t.Context(), v.id, 0, 0, 99)
	n.must(err)
	for _, p := range src.points[2:] {
		n.explains(src, p, v.id, 0, int64(len(v.content)))
		got, err := n.reader(p).Content(t.Context(), v.id, 0, 0, 99)
		if err != nil || !slices.Equal(got.Changes, classes.Changes) {
			t.Errorf("classes %v, %v; want %v", got.Changes, err, classes.Changes)
		}
	}

	n.shrink()
	if got := len(n.deltas()); got < 40 {
		t.Errorf("%d blocks are deltas", got)
	}
	n.close()
	n.open()
	n.checkEach(src.points)
	n.loseIndex()
	n.checkEach(src.points)
}

// The conversion would take days if it visited the holes.
func TestConversionSkipsHoles(t *testing.T) {
	src, v := unconverted(t)
	v.scheme = testKey.Scheme()
	src.seal()

	n := newNode(t, vfs.NewMem(), src, nil)
	var previous ident.Point
	for _, p := range src.points {
		p.entry.Commit.Volumes[0].Size = 1 << 56
		p.entry.Commit.Previous = previous
		p.point = p.entry.Commit.Point()
		previous = p.point
		n.Advance(p.entry)
		n.wait(p, false)
	}
}

func TestLeavesInAnyScheme(t *testing.T) {
	src, v := unconverted(t)
	v.scheme = testKey.Below(19)
	n := newNode(t, vfs.NewMem(), src, nil)
	n.keep(src, src.points[0], src.seal())

	for _, p := range src.points {
		for _, scheme := range []leaf.Scheme{{}, testKey.Below(7), testKey.Scheme(), leaf.NewKey().Below(60)} {
			q := n.reader(p)
			n.checkLeaves(q, v.id, scheme, v.content)

			want := scheme.Append(nil, 0, v.content)[5:]
			fromIndex, err := q.Leaves(t.Context(), v.id, scheme, 5, len(want))
			n.must(err)
			readable, err := q.ReadableLeaves(t.Context(), v.id, scheme, 5, len(want))
			n.must(err)
			if !slices.Equal(fromIndex, want) || !slices.Equal(readable, want) {
				t.Errorf("point %d has wrong leaves for %v", p.entry.Number, scheme)
			}
		}
	}
}

// The conversion finds a block that only one replica has wrong, and that replica fetches only this
// block. That also holds if it copies a later point, whose list of changes omits the block.
func TestWrongReplicaCopiesFromAPeer(t *testing.T) {
	for _, skipsPoint := range []bool{false, true} {
		src, v := unconverted(t)
		good := newNode(t, vfs.NewMem(), src, nil)
		from := &listingPeer{countedPeer{peer: peer{good}}, 99}
		wrong := newNode(t, vfs.NewMem(), src, func(o *Options) {
			missesCollision(t, o)
			o.Peer = from
		})
		wrong.keep(src, src.points...)

		v.scheme = testKey.Below(25)
		if skipsPoint { // the node never sees the piece's own commit
			src.seal()
			v.zero(60*leaf.BlockSize, leaf.BlockSize)
		}
		p := src.seal()
		good.keep(src, src.points...)

		wrong.keep(src, src.points[0], p)
		wrong.check(p)
		if got := from.content.Load(); got != leaf.BlockSize {
			t.Errorf("%d bytes were fetched, want one block", got)
		}
		wrong.loseIndex()
		wrong.check(p)
	}
}

// A copy fetches a block that the peer lists as changed, although its unkeyed leaf has not changed.
func TestCopyFetchesACollidingBlock(t *testing.T) {
	src, v := unconverted(t)
	_, other := leaftest.Colliding(t)
	v.write(collisionAt, other)
	src.seal()

	from := &listingPeer{countedPeer{peer: peer{having(t, src, src.points...)}}, 99}
	n := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = from })
	n.keep(src, src.points...)
	n.checkEach(src.points)
}

// resync seals a resync commit with the blocks for which base, which may have another scheme, does
// not report the right leaves.
func (s *source) resync(v *sourceVolume, base *Point) *sourcePoint {
	want := v.scheme.Append(nil, 0, v.content)
	have, err := base.ReadableLeaves(s.tb.Context(), v.id, v.scheme, 0, len(want))
	if err != nil {
		s.tb.Fatal(err)
	}

	p := s.seal()
	change := codec.VolumeChange{
		Volume: v.id,
		Size:   int64(len(v.content)),
		Old:    memoryView(nil),
		New:    memoryView(v.content),
		Scheme: v.scheme,
		Whole:  true,
	}
	for i := range want {
		if off := int64(i) * leaf.BlockSize; have[i] != want[i] {
			change.Extents = append(change.Extents, codec.Extent{Off: off, Len: min(leaf.BlockSize, change.Size-off)})
		}
	}

	sum, err := s.encoder.Encode(s.tb.Context(), []codec.VolumeChange{change}, func(p pack.Pack) error {
		s.packs.put(p.ID, p.Bytes)
		return nil
	})
	if err != nil {
		s.tb.Fatal(err)
	}
	s.encoder.Accept()

	p.entry.Commit.Packs = sum.Packs
	p.entry.Commit.MarkResync()
	p.point = p.entry.Commit.Point()
	s.head = p.point
	return p
}

// If no replica has the right content of a block, the group is stuck. A resync commit converts all
// pieces that the node has missed, and replaces the block.
func TestResyncAfterFailedConversion(t *testing.T) {
	for _, fault := range []string{"collision", "damage"} {
		t.Run(fault, func(t *testing.T) {
			src, v := unconverted(t)
			first := src.points[0]
			n := newNode(t, vfs.NewMem(), src, func(o *Options) {
				if fault == "collision" {
					missesCollision(t, o)
				}
				o.Peer = &peer{}
				o.frameCacheBytes = 1
			})
			n.keep(src, first)
			if fault == "damage" {
				damage(t, n.fs, n.packPath(1), 5000)
			}

			v.scheme = testKey.Below(25)
			failed := src.seal()
			n.Advance(failed.entry)
			_ = n.failing(src, ErrMismatch)
			if stuck := n.MissingPoints(src.group).Stuck; stuck == nil || stuck.Base.Point.Point != first.point {
				t.Fatalf("the node reports %+v", stuck)
			}

			v.scheme = testKey.Scheme()
			p := src.resync(v, n.reader(first))
			n.Advance(p.entry)
			n.Retry(src.group)
			testenv.Until(t, "the resync commit is ingested", func() bool { return n.Verified(src.group) == p.point })
			n.gone(failed)
			n.check(p)
			n.loseIndex()
			n.check(p)
		})
	}
}

// The journal has the points on both sides of a piece, and a peer fills its gaps from them.
func TestJournalAroundAPiece(t *testing.T) {
	j := newJournaled(t, vfs.NewMem(), 60, nil)
	src, v := j.src, j.src.volumes[0]
	v.scheme = leaf.Scheme{}
	v.write(0, src.random(300<<10))
	for _, boundary := range []int64{0, 30, leaf.AllBlocks} {
		v.scheme = testKey.Below(boundary)
		j.commits(3)
	}

	all := src.points
	keep := []*sourcePoint{all[0], all[8]}
	src.packs.forget()
	other := newNode(t, vfs.NewMem(), src, func(o *Options) {
		o.Peer = &listingPeer{countedPeer{peer: peer{j.node}}, 3}
	})
	other.keep(src, keep...)

	for _, i := range []int{7, 4, 2} {
		p := all[i]
		if j.find(p) != p {
			t.Fatalf("the journal lacks point %d", p.entry.Number)
		}
		j.assemble(p)

		keep = append(keep, p)
		slices.SortFunc(keep, byNumber)
		j.keep(src, keep...)
		other.backfill(src, keep...)
	}

	other.loseIndex()
	other.checkEach(keep)
}

// No source repairs a block with content that has its leaf only under the other function.
func TestRepairUsesTheExactScheme(t *testing.T) {
	src := newConvertingSource(t, 1)
	original := src.random(leaf.BlockSize)
	n := newNode(t, vfs.NewMem(), src, unthrottled)
	first := n.addCopy(src, original, 0)

	v := src.volumes[0]
	v.scheme = testKey.Scheme()
	n.ingest(src)
	v.write(0, withKeyedLeaf(t, leaf.Key{}.Of(original)))
	last := n.ingest(src)
	n.explains(src, last, v.id, 0, leaf.BlockSize)
	x, err := n.reader(last).ExplainSince(t.Context(), v.id, first.point, 0, 0, 9)
	if err != nil || len(x.Changes) != 1 {
		t.Errorf("changes since the first point: %+v, %v", x.Changes, err)
	}

	damage(t, n.fs, n.packPath(1), 2000)
	if err := n.reader(first).ReadAt(v.id, make([]byte, leaf.BlockSize), 0); err == nil {
		t.Error("the newest point has stood in for the block")
	}
	if repaired, _, err := n.Repair(t.Context(), src.group, v.id, 0, v.content); repaired != 0 || err != nil {
		t.Errorf("the forgery has repaired %d bytes: %v", repaired, err)
	}

	_, _, err = n.Repair(t.Context(), src.group, v.id, 0, original)
	n.must(err)
	n.checkEach(src.points)
}

// A standby disk that a collision has made wrong is neither read nor used for the conversion.
func TestWrongStandbyDiskIsNotRead(t *testing.T) {
	src, v := unconverted(t)
	n := newNode(t, nil, src, nil)
	spec := n.rawDisk(src, filepath.Join(t.TempDir(), "disk"), disk.Refuse)
	n.keep(src, src.points...)
	n.wait(src.points[0], true)

	_, wrong := leaftest.Colliding(t)
	f, err := os.OpenFile(spec.Place, os.O_WRONLY, 0)
	n.must(err)
	n.must(second(f.WriteAt(wrong, collisionAt)))
	n.must(f.Close())
	n.check(src.points[0])

	v.scheme = testKey.Scheme()
	n.check(n.ingest(src))
}

// While the bucket is unreachable, a standby disk still supplies blocks without keyed leaves.
func TestUnkeyedBlocksDuringABucketOutage(t *testing.T) {
	src, v := unconverted(t)
	p, dir := newPool(t), t.TempDir()
	n := p.node(src, 0, unthrottled)
	n.must(n.fs.MkdirAll(dir, 0o700)) // for the sidecar
	n.rawDisk(src, filepath.Join(dir, "disk"), disk.Refuse)
	n.keep(src, src.points...)
	n.wait(src.points[0], true)
	p.uploadAll(n)

	p.mem.Away(true)
	n.check(src.points[0])
	v.write(100, src.random(8))
	n.wait(n.ingest(src), true)
	n.check(src.points[1])
}

// A converted block of poison stays marked, also if the list of such leaves is lost.
func TestPoisonSurvivesConversion(t *testing.T) {
	src, v := unconverted(t)
	block := make([]byte, leaf.BlockSize)
	poison.Fill(v.id, block)
	v.write(leaf.BlockSize, block)
	src.seal()
	v.scheme = testKey.Scheme()
	p := src.seal()

	n := newNode(t, vfs.NewMem(), src, nil)
	n.keep(src, src.points...)
	for _, lose := range []string{"nothing", "poisoned.json", ""} {
		lost, err := n.reader(p).Lost(v.id, nil, 9)
		if err != nil || !slices.Equal(lost, []target.Range{{Off: leaf.BlockSize, Len: leaf.BlockSize}}) {
			t.Errorf("lost ranges %v, %v", lost, err)
		}
		if lose != "" {
			n.close()
			n.must(n.fs.RemoveAll(n.fs.PathJoin(n.opt.Dir, lose)))
			n.open()
		}
	}
}

// Keyed blocks can be read after a rebuild from the bucket alone, with no cluster that has the key.
func TestKeySurvivesInTheBucket(t *testing.T) {
	src, v := unconverted(t)
	v.scheme = testKey.Below(5)
	v.write(0, src.random(10*leaf.BlockSize))
	last := src.seal()

	p := newPool(t)
	n := p.node(src, 0, unthrottled)
	n.keep(src, src.points...)
	p.uploadAll(n)
	n.tell(cloud.NewManifestWriter(n.bucket, n.groups, n.deleter))
	p.remake(n, src, true)
	n.check(last)
}

// After a revert to an unconverted point, the gateway asks for that point's blocks with keyed leaves.
func TestKeyedQueryFindsUnconvertedBlocks(t *testing.T) {
	src, v := unconverted(t)
	n, p := having(t, src, src.points...), src.points[0]
	_, other := leaftest.Colliding(t)

	blocks := []uint64{0, collisionAt / leaf.BlockSize}
	leaves := []leaf.Leaf{testKey.Of(v.content[:leaf.BlockSize]), testKey.Of(other)}
	found, err := n.NewBlockFinder().FindAt(p.point.Group, p.entry.Number, testKey.Scheme(), blocks, leaves)
	if err != nil || found[0].IsZero() || !found[1].IsZero() {
		t.Errorf("found %+v, %v; want only the first block", found, err)
	}
}
