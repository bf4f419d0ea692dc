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
	at, plain := s.plainAt(ref, first, len(leaves))
	if !plain || IsShared(ref.Pack) || s.cache.has(ref) {
		return false
	}
	s.passing.read(ref.Pack)
	h, err := s.files.get(ref.Pack)
	if err != nil {
		return false
	}
	defer h.release()
	p = p[:len(leaves)*leaf.BlockSize]
	if _, err := h.f.ReadAt(p, at); err != nil {
		return false
	}
	for i, want := range leaves {
		if leaf.Of(p[i*leaf.BlockSize:(i+1)*leaf.BlockSize]) != want {
			return false
		}
	}
	return true
}

// plainAt returns where block first lies in its pack, if the frame has it and the n-1 after it as they are.
func (s *Store) plainAt(ref Ref, first, n int) (at int64, ok bool) {
	count := min(int(ref.Len/leaf.BlockSize), FrameBlocksMax)
	return int64(ref.At) + int64(ref.Len) - int64(count-first)*leaf.BlockSize, count >= directBlocksMin && first+n <= count && s.opt.Keys == nil
}

// Prefetch announces that a block of a frame will be read. It is advice: what goes wrong is told by the read.
func (s *Store) Prefetch(ref Ref, block int) {
	if IsShared(ref.Pack) || s.cache.has(ref) {
		return
	}
	h, err := s.files.get(ref.Pack)
	if err != nil {
		return
	}
	defer h.release()
	if at, plain := s.plainAt(ref, block, 1); plain {
		_ = h.f.Prefetch(at, leaf.BlockSize)
	} else {
		_ = h.f.Prefetch(int64(ref.At), int64(ref.Len))
	}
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
