package storepack

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
)

// directBlocksMin is from how many blocks on the length of a frame alone tells that it has them as they are: compressed,
// FrameBlocksMax blocks take at most seven eighths of their size and the frame's head.
const directBlocksMin = FrameBlocksMax - 1

// ReadBlocks fills p with len(leaves) whole blocks, from block first on, of a frame that has them as they are: nothing but
// these blocks is read, straight into p, and each is compared with its leaf. It reports whether p is filled. If not, p may have
// anything, and Read is what tells why: the frame may be in memory, compressed, encrypted, in the bucket, damaged or gone.
func (s *Store) ReadBlocks(ref Ref, first int, leaves []leaf.Leaf, p []byte) bool {
	count := min(int(ref.Len/leaf.BlockSize), FrameBlocksMax)
	if count < directBlocksMin || first+len(leaves) > count || s.opt.Keys != nil || IsShared(ref.Pack) || s.cache.has(ref) {
		return false
	}
	s.passing.read(ref.Pack)
	h, err := s.files.get(ref.Pack)
	if err != nil {
		return false
	}
	defer h.release()
	content := int64(ref.At) + int64(ref.Len) - int64(count)*leaf.BlockSize
	p = p[:len(leaves)*leaf.BlockSize]
	if _, err := h.f.ReadAt(p, content+int64(first)*leaf.BlockSize); err != nil {
		return false
	}
	for i, want := range leaves {
		if leaf.Of(p[i*leaf.BlockSize:(i+1)*leaf.BlockSize]) != want {
			return false
		}
	}
	return true
}

var frameBuffers = sync.Pool{New: func() any { return new([FrameBytesMax]byte) }}

// ReadWhole is ReadBlocks for all blocks of a frame, however it is stored. It is decoded straight into p and not cached: who reads
// whole frames reads very many, once.
func (s *Store) ReadWhole(ref Ref, leaves []leaf.Leaf, p []byte) bool {
	if IsShared(ref.Pack) || s.cache.has(ref) {
		return false
	}
	s.passing.read(ref.Pack)
	buf := frameBuffers.Get().(*[FrameBytesMax]byte)
	defer frameBuffers.Put(buf)
	typ, payload, err := s.readRaw(buf[:], ref)
	if err != nil {
		return false
	}
	h := Head{Blocks: make([]BlockHead, 0, FrameBlocksMax)}
	body, err := h.parse(payload)
	return err == nil && slices.EqualFunc(h.Blocks, leaves, func(k BlockHead, l leaf.Leaf) bool { return k.Leaf == l }) &&
		expand(p[:len(leaves)*leaf.BlockSize], typ, body) == nil
}
