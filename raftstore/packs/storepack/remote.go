package storepack

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/replicate/pack"
)

// Remote reads objects of the bucket, by their numbers with Shared set. Safe for concurrent use.
type Remote interface {
	// Cached returns n bytes at off from the cache, or nil on a miss.
	Cached(no uint32, off, n uint32) []byte
	// Fetch reads n bytes at off from the bucket. It fails with ErrNotFound if the object is
	// missing, ErrDamaged if it is too short, or ErrUnreachable.
	Fetch(no uint32, off, n uint32) ([]byte, error)
	// SetCached adds a verified range to the cache. If content is nil, it evicts the range at off.
	SetCached(no uint32, off uint32, content []byte)
	// End returns the offset at which an object's frames end, or 0 if that is unknown.
	End(no uint32) uint32
	// Nonce returns the nonce to which the object's encrypted frames are bound. The errors are
	// those of Fetch.
	Nonce(no uint32) (Nonce, error)
	// Open decrypts data, including data encrypted with keys that other nodes created. The errors
	// are those of keys.Ring.
	Open(encrypted, with []byte) ([]byte, error)
}

// readShared reads and decodes the frame at ref of an object, and verifies its blocks against their
// leaves. A corrupt cached copy is evicted and fetched again from the bucket. If uncached is set,
// the caches are neither read nor updated.
func (s *Store) readShared(ref Ref, uncached bool) (*Frame, error) {
	remote := s.opt.Remote
	if remote == nil {
		return nil, fmt.Errorf("%w: object %d is in the cluster's bucket, and this node is configured with none", ErrUnreachable, ref.Pack&^Shared)
	}

	nonce := func() (Nonce, error) { return remote.Nonce(ref.Pack) }
	if !uncached {
		if b := remote.Cached(ref.Pack, ref.At, ref.Len); b != nil {
			f, err := decodeShared(b, ref, remote, s.opt.LeafKeys, nonce)
			if err == nil || !errors.Is(err, ErrDamaged) {
				return f, err
			}
			remote.SetCached(ref.Pack, ref.At, nil)
		}

		if b := s.ahead.get(ref); b != nil {
			if f, err := decodeShared(b, ref, remote, s.opt.LeafKeys, nonce); err == nil || !errors.Is(err, ErrDamaged) {
				return f, err
			}
			s.ahead.forget(ref.Pack)
		}

		if err := s.failures.recent(ref, time.Now()); err != nil {
			return nil, err
		}
	}

	var f *Frame
	b, err := remote.Fetch(ref.Pack, ref.At, ref.Len)
	if err == nil {
		f, err = decodeShared(b, ref, remote, s.opt.LeafKeys, nonce)
	}

	s.failures.note(ref, err, time.Now())
	if err == nil && !uncached {
		remote.SetCached(ref.Pack, ref.At, b)
	}
	return f, err
}

func decodeShared(b []byte, ref Ref, o Opener, leafKeys *LeafKeys, nonce func() (Nonce, error)) (*Frame, error) {
	fr, err := pack.ParseFrame(b, ref.At)
	if err != nil {
		return nil, fmt.Errorf("%w: object %d: %w", ErrDamaged, ref.Pack&^Shared, err)
	}
	if got := pack.FrameHeadBytes + len(fr.Payload); got != len(b) {
		return nil, fmt.Errorf("%w: object %d at %d: frame of %d bytes, want %d", ErrDamaged, ref.Pack&^Shared, ref.At, got, len(b))
	}

	typ, payload, err := openBound(o, fr, ref.At, nonce)
	var f *Frame
	if err == nil {
		f, err = DecodeFrame(typ, payload)
	}
	if err == nil {
		err = checkLeaves(f, leafKeys)
	}
	if err := opened(fmt.Sprintf("object %d at %d", ref.Pack&^Shared, ref.At), err); err != nil {
		return nil, err
	}
	return f, nil
}

// ReadUncached reads the frame at ref from the disk or the bucket, bypassing the store's caches.
// The errors are those of Read.
func (s *Store) ReadUncached(ref Ref) (*Frame, error) {
	if IsShared(ref.Pack) {
		return s.readShared(ref, true)
	}

	typ, payload, err := s.ReadRaw(ref)
	if err != nil {
		return nil, err
	}

	f, err := DecodeFrame(typ, payload)
	if err != nil {
		return nil, fmt.Errorf("%w: pack %d at %d: %w", ErrDamaged, ref.Pack, ref.At, err)
	}
	return f, nil
}

// Forget drops the decoded frames of an object that nothing refers to any more.
func (s *Store) Forget(no uint32) {
	s.cache.drop(no)
	if s.ahead != nil {
		s.ahead.forget(no)
	}
}
