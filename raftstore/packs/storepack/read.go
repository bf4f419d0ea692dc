package storepack

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// Read returns the verified frame at ref. The frame may be shared and must not be modified. Read
// returns ErrNotFound if the pack is gone, ErrDamaged if the frame is corrupt, keys.ErrKey if its
// encryption key is unavailable, and ErrUnreachable if it is in a bucket that cannot be reached.
func (s *Store) Read(ref Ref) (*Frame, error) {
	if f := s.cache.get(ref); f != nil {
		return f, nil
	}
	f, err := s.read(ref)
	if err != nil {
		return nil, err
	}
	s.cache.put(ref, f)
	return f, nil
}

func (s *Store) read(ref Ref) (*Frame, error) {
	if IsShared(ref.Pack) {
		return s.readShared(ref, false)
	}
	return s.ReadUncached(ref)
}

// ReadRaw returns the type and payload of the frame at ref, after verifying its checksum and
// decrypting it if necessary. The caller owns the payload. The errors are those of Read. Like Read,
// and unlike Scan and Survey, it does not set the volume and the point in the frame of a linked
// pack.
func (s *Store) ReadRaw(ref Ref) (uint8, []byte, error) { return s.readRaw(nil, ref) }

// readRaw is ReadRaw, into buf if that is large enough.
func (s *Store) readRaw(buf []byte, ref Ref) (uint8, []byte, error) {
	fr, err := s.readFrame(buf, ref)
	if err != nil {
		return 0, nil, err
	}
	typ, payload, err := decrypt(s.opt.Keys, fr.Type, fr.Payload)
	if err != nil {
		return 0, nil, s.locked(Ref{Pack: ref.Pack, At: ref.At}, err)
	}
	return typ, payload, nil
}

// readFrame is readRaw without the decryption.
func (s *Store) readFrame(buf []byte, ref Ref) (pack.Frame, error) {
	if ref.Len < pack.FrameHeadBytes || ref.Len > pack.MaxBytes {
		return pack.Frame{}, fmt.Errorf("%w: pack %d at %d: frame of %d bytes", ErrDamaged, ref.Pack, ref.At, ref.Len)
	}

	h, err := s.files.get(ref.Pack)
	if err != nil {
		return pack.Frame{}, err
	}
	defer h.release()

	b := slices.Grow(buf[:0], int(ref.Len))[:ref.Len]
	if _, err := h.f.ReadAt(b, int64(ref.At)); err != nil {
		return pack.Frame{}, fmt.Errorf("%w: read pack %d at %d+%d: %w", ErrDamaged, ref.Pack, ref.At, ref.Len, err)
	}

	fr, err := pack.ParseFrame(b, ref.At)
	if err != nil {
		return pack.Frame{}, fmt.Errorf("%w: pack %d: %w", ErrDamaged, ref.Pack, err)
	}
	if got := pack.FrameHeadBytes + len(fr.Payload); got != len(b) {
		return pack.Frame{}, fmt.Errorf("%w: pack %d at %d: frame of %d bytes, want %d", ErrDamaged, ref.Pack, ref.At, got, ref.Len)
	}
	return fr, nil
}

// locked classifies a decryption error. An unavailable key or unsupported version is returned as
// such, and anything else as ErrDamaged.
func (s *Store) locked(ref Ref, err error) error {
	if errors.Is(err, keys.ErrKey) || errors.Is(err, keys.ErrVersion) {
		return fmt.Errorf("store pack %d at %d: %w", ref.Pack, ref.At, err)
	}
	return fmt.Errorf("%w: pack %d at %d: %w", ErrDamaged, ref.Pack, ref.At, err)
}

func (s *Store) open(no uint32) (vfs.File, error) {
	f, err := s.opt.FS.Open(s.path(no))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %d", ErrNotFound, no)
	}
	if err != nil {
		return nil, fmt.Errorf("open store pack %d: %w", no, err)
	}
	return f, nil
}

// Scan calls f for each frame of pack no, in order. It stops with ErrDamaged at a corrupt frame.
// That includes a torn tail left by a crash, so the caller must use the index to decide whether any
// data was lost. Scan stops with keys.ErrKey at a frame whose key is unavailable.
func (s *Store) Scan(no uint32, f func(ref Ref, typ uint8, payload []byte) error) error {
	s.mu.Lock()
	i := s.packs[no]
	s.mu.Unlock()

	if i == nil {
		return fmt.Errorf("%w: %d", ErrNotFound, no)
	}

	h, err := s.files.get(no)
	if err != nil {
		return err
	}
	defer h.release()

	stat, err := h.f.Stat()
	if err != nil {
		return fmt.Errorf("store pack %d: %w", no, err)
	}

	for at := int64(pack.HeaderBytes); at < stat.Size(); {
		fr, err := pack.ReadFrame(h.f, uint32(min(stat.Size(), pack.MaxBytes)), uint32(at))
		if err != nil {
			return fmt.Errorf("%w: pack %d: %w", ErrDamaged, no, err)
		}

		n := int64(pack.FrameHeadBytes + len(fr.Payload))
		ref := Ref{Pack: no, At: uint32(at), Len: uint32(n)}
		typ, payload, err := decrypt(s.opt.Keys, fr.Type, fr.Payload)
		if err != nil {
			return s.locked(ref, err)
		}

		i.owner.stamp(payload)
		if err := f(ref, typ, payload); err != nil {
			return err
		}

		at += n
	}

	return nil
}
