package storepack

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
)

// directBlocksMin is the number of blocks from which a frame's length alone proves that it is
// uncompressed. Compressed, even FrameBlocksMax blocks take at most seven eighths of their size,
// plus the frame's head.
const directBlocksMin = FrameBlocksMax - 1

// ReadBlocks is a fast path for uncompressed frames. It reads only the len(leaves) whole blocks
// starting at block first, directly into p, and verifies each against its leaf. It reports whether
// it succeeded. If not, p's content is undefined and the caller should use Read: the frame may be
// cached, compressed, encrypted, in the bucket, damaged or gone.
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
		if !s.opt.LeafKeys.Verify(p[i*leaf.BlockSize:(i+1)*leaf.BlockSize], want) {
			return false
		}
	}

	return true
}

// plainAt returns the offset of block first in its pack. ok is true if the frame stores the n
// blocks from there on uncompressed and unencrypted.
func (s *Store) plainAt(ref Ref, first, n int) (at int64, ok bool) {
	count := min(int(ref.Len/leaf.BlockSize), FrameBlocksMax)
	return int64(ref.At) + int64(ref.Len) - int64(count-first)*leaf.BlockSize, count >= directBlocksMin && first+n <= count && s.opt.Keys == nil
}

// Prefetch hints that a block of a frame will be read. It ignores errors, which the read will
// report.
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

// ReadWhole is like ReadBlocks for all blocks of a frame, and also handles compressed and encrypted
// frames. It decodes directly into p and does not cache the frame, because callers that read whole
// frames read very many, once each.
func (s *Store) ReadWhole(ref Ref, leaves []leaf.Leaf, p []byte) (ok bool) {
	if !s.cache.has(ref) {
		s.WithBody(ref, leaves, func(typ uint8, body []byte) { ok = expand(p[:len(leaves)*leaf.BlockSize], typ, body) == nil })
	}
	return ok
}

// WithBody calls f with the decrypted, but still compressed content of a frame, provided that the
// frame is local and readable, and has exactly the given leaves. body is valid only during the
// call.
func (s *Store) WithBody(ref Ref, leaves []leaf.Leaf, f func(typ uint8, body []byte)) {
	if IsShared(ref.Pack) {
		return
	}

	s.passing.read(ref.Pack)
	buf := frameBuffers.Get().(*[FrameBytesMax]byte)
	defer frameBuffers.Put(buf)

	typ, payload, err := s.readRaw(buf[:], ref)
	if err != nil {
		return
	}

	h := Head{Blocks: make([]BlockHead, 0, FrameBlocksMax)}
	body, err := h.parse(payload)
	if err == nil && slices.EqualFunc(h.Blocks, leaves, func(k BlockHead, l leaf.Leaf) bool { return k.Leaf == l }) {
		f(typ, body)
	}
}

// Check verifies the checksums of local frames, and calls failed for each one that cannot be read.
// The disk gets all requests at once.
func (s *Store) Check(frames []Ref, failed func(no uint32, err error)) {
	for _, ref := range frames {
		if h, err := s.files.get(ref.Pack); err == nil {
			_ = h.f.Prefetch(int64(ref.At), int64(ref.Len)) // the read reports errors
			h.release()
		}
	}

	buf := frameBuffers.Get().(*[FrameBytesMax]byte)
	defer frameBuffers.Put(buf)

	for _, ref := range frames {
		if _, err := s.readFrame(buf[:], ref); err != nil {
			failed(ref.Pack, err)
		}
	}
}
