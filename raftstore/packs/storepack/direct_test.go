package storepack

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// frameOf appends one frame of count blocks made from seed, and returns it with the blocks' leaves
// and content.
func frameOf(t *testing.T, s *Store, count int, seed uint64) (Ref, []leaf.Leaf, []byte) {
	t.Helper()
	var b Builder
	var blocks []Block
	var leaves []leaf.Leaf
	var content []byte
	for i := range count {
		k := block(uint8(i), seed+uint64(i)*2, leaf.BlockSize)
		blocks, leaves, content = append(blocks, k), append(leaves, k.Leaf), append(content, k.Data...)
	}

	b.Start(1, 1)
	b.Add(0, blocks)
	refs, batch, err := s.Append(&b)
	if err != nil {
		t.Fatal(err)
	}
	defer batch.Release()

	if err := batch.Sync(); err != nil {
		t.Fatal(err)
	}
	return refs[0], leaves, content
}

// TestReadBlocks reads all ranges of frames without decoding them. It must get the content that
// matches the leaves, and nothing from frames whose blocks are not stored verbatim or are not the
// requested ones.
func TestReadBlocks(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs, Options{})

	type frame struct {
		ref     Ref
		leaves  []leaf.Leaf
		content []byte
		direct  bool
	}

	var frames []frame
	for i, c := range []struct {
		count  int
		seed   uint64
		direct bool
	}{{16, 101, true}, {15, 201, true}, {16, 300, false}, {3, 401, false}, {16, 501, true}} {
		ref, leaves, content := frameOf(t, s, c.count, c.seed)
		frames = append(frames, frame{ref, leaves, content, c.direct})
		if s.ReadBlocks(ref, 0, leaves, make([]byte, len(content))) {
			t.Errorf("frame %d is in memory, and was read", i)
		}
	}

	closeStore(t, s)
	s = open(t, fs, Options{})
	defer closeStore(t, s)

	buf := make([]byte, SlotBytes)
	for i, f := range frames {
		for first := range f.leaves {
			for end := first + 1; end <= len(f.leaves); end++ {
				want := f.content[first*leaf.BlockSize : end*leaf.BlockSize]
				got := s.ReadBlocks(f.ref, first, f.leaves[first:end], buf)
				if got != f.direct || got && !bytes.Equal(buf[:len(want)], want) {
					t.Fatalf("frame %d, blocks %d to %d: %v, want %v", i, first, end, got, f.direct)
				}
			}
		}
	}

	f := frames[0]
	if s.ReadBlocks(f.ref, 1, f.leaves[:1], buf) || s.ReadBlocks(f.ref, 15, f.leaves[:2], buf) {
		t.Error("a block with another leaf, or beyond the frame, was read")
	}

	damage(t, fs, s, f.ref, int64(f.ref.Len)-1)
	if s.ReadBlocks(f.ref, 15, f.leaves[15:], buf) || !s.ReadBlocks(f.ref, 14, f.leaves[14:15], buf) {
		t.Error("a damaged block was read, or one beside it was not")
	}
}

// damage changes a byte of a frame.
func damage(t *testing.T, fs vfs.FS, s *Store, ref Ref, at int64) {
	t.Helper()
	w, err := fs.OpenReadWrite(s.path(ref.Pack), "")
	if err != nil {
		t.Fatal(err)
	}
	defer closeStore(t, w)

	var b [1]byte
	if _, err := w.ReadAt(b[:], int64(ref.At)+at); err != nil {
		t.Fatal(err)
	}

	b[0] ^= 1
	if _, err := w.WriteAt(b[:], int64(ref.At)+at); err != nil {
		t.Fatal(err)
	}
}

// ReadWhole decodes a frame without caching it, and fails if the frame is damaged or has other
// blocks than requested.
func TestReadWhole(t *testing.T) {
	fs := vfs.NewMem()
	s := open(t, fs, Options{})
	defer closeStore(t, s)

	ref, leaves, content := frameOf(t, s, 16, 300)
	s.Forget(ref.Pack)
	buf := make([]byte, SlotBytes)
	if !s.ReadWhole(ref, leaves, buf) || !bytes.Equal(buf, content) || s.cache.has(ref) {
		t.Error("the frame was not read, or was cached")
	}
	if s.ReadWhole(ref, append(leaves[:15:15], 1), buf) {
		t.Error("a block with another leaf was read")
	}
	if damage(t, fs, s, ref, int64(ref.Len)/2); s.ReadWhole(ref, leaves, buf) {
		t.Error("a damaged frame was read")
	}
}
