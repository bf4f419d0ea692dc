package storepack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/replicate/pack"
)

// Records calls f with the payload of every frame of type TypePoint of pack no, in order, and reads no other frame. What
// does not check ends it with ErrDamaged.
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

// Survey calls f with what every frame of pack no says of itself, in order, or with the payload of a frame of type
// TypePoint. A frame that does not check is told to damaged, and the next one is looked for where its length says. One whose
// length can not be is told with a Ref of the length 0: nothing after it can be found.
func (s *Store) Survey(no uint32, f func(ref Ref, typ uint8, payload []byte) error, damaged func(ref Ref, err error)) error {
	err := s.walk(no, func(ref Ref, _ uint8) error {
		typ, payload, err := s.ReadRaw(ref)
		if errors.Is(err, ErrDamaged) {
			damaged(ref, err)
			return nil
		}
		if err != nil {
			return err
		}
		return f(ref, typ, payload)
	})
	var end *endError
	if errors.As(err, &end) {
		damaged(end.ref, err)
		return nil
	}
	return err
}

// endError says that the rest of a pack can not be walked through.
type endError struct {
	ref          Ref // where; its length is 0
	length, left int64
}

func (e *endError) Error() string {
	return fmt.Sprintf("pack %d at %d: a frame of %d bytes where %d are left: what is there and after it was damaged, or a crash has cut it off",
		e.ref.Pack, e.ref.At, e.length, e.left)
}

func (e *endError) Unwrap() error { return ErrDamaged }

// walk goes from the head of a frame to the next. Types are those of what is encrypted. At a head that can not be it ends with
// an endError: whether that is the torn end that a crash leaves, or damage, is not known here.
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
