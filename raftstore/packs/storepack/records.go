package storepack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/replicate/pack"
)

// Records calls f with the payload of each TypePoint frame of pack no, in order, without reading
// the other frames. It stops with ErrDamaged if it finds corruption.
func (s *Store) Records(no uint32, f func(payload []byte) error) error {
	return s.walk(no, func(ref Ref, typ uint8) error {
		if typ != TypePoint {
			return nil
		}
		_, payload, err := s.ReadRaw(ref)
		if err != nil {
			return err
		}
		return f(payload)
	})
}

// Survey is like Scan, but continues after damage. It passes a corrupt frame to damaged and uses
// the frame's length to find the next one. A frame with an impossible length is passed with a Ref
// of length 0, and nothing after it can be found.
func (s *Store) Survey(no uint32, f func(ref Ref, typ uint8, payload []byte) error, damaged func(ref Ref, err error)) error {
	owner := s.ownerOf(no)
	err := s.walk(no, func(ref Ref, _ uint8) error {
		typ, payload, err := s.ReadRaw(ref)
		if errors.Is(err, ErrDamaged) {
			damaged(ref, err)
			return nil
		}
		if err != nil {
			return err
		}
		owner.stamp(payload)
		return f(ref, typ, payload)
	})

	var end *endError
	if errors.As(err, &end) {
		damaged(end.ref, err)
		return nil
	}

	return err
}

// endError means that the rest of a pack cannot be parsed.
type endError struct {
	ref          Ref // the position of the error; Len is 0
	length, left int64
}

func (e *endError) Error() string {
	return fmt.Sprintf("pack %d at %d: a frame of %d bytes where %d are left: the rest of the pack is damaged, or was truncated by a crash",
		e.ref.Pack, e.ref.At, e.length, e.left)
}

func (e *endError) Unwrap() error { return ErrDamaged }

// walk calls f for each frame of a pack, reading only the frame headers. For an encrypted frame it
// passes the inner type. It returns an endError at an invalid header, and cannot tell whether that
// is damage or a torn tail left by a crash.
func (s *Store) walk(no uint32, f func(ref Ref, typ uint8) error) error {
	h, err := s.files.get(no)
	if err != nil {
		return err
	}
	defer h.release()

	stat, err := h.f.Stat()
	if err != nil {
		return fmt.Errorf("store pack %d: %w", no, err)
	}

	size := min(stat.Size(), pack.MaxBytes)
	var head [pack.FrameHeadBytes + encryptedHead]byte
	for at := int64(pack.HeaderBytes); at < size; {
		if at+pack.FrameHeadBytes > size {
			return &endError{Ref{Pack: no, At: uint32(at)}, pack.FrameHeadBytes, size - at}
		}

		n := min(int64(len(head)), size-at)
		if _, err := h.f.ReadAt(head[:n], at); err != nil {
			return fmt.Errorf("%w: read pack %d at %d: %w", ErrDamaged, no, at, err)
		}

		length := int64(binary.LittleEndian.Uint32(head[8:])) + pack.FrameHeadBytes
		if length > size-at {
			return &endError{Ref{Pack: no, At: uint32(at)}, length, size - at}
		}

		ref := Ref{Pack: no, At: uint32(at), Len: uint32(length)}
		typ := head[4]
		if typ == TypeEncrypted {
			typ = head[pack.FrameHeadBytes]
		}
		if err := f(ref, typ); err != nil {
			return err
		}

		at += length
	}

	return nil
}
