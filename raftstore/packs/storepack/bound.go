package storepack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// TypeBound is a frame of an object, encrypted and bound to its location: it can be opened at its offset in its object and nowhere else.
const TypeBound = 6

// FrameTypeBytes is how much of a frame IsBound looks at.
const FrameTypeBytes = 5

// IsBound reports whether what begins with head is a frame of type TypeBound.
func IsBound(head []byte) bool {
	return len(head) >= FrameTypeBytes && head[FrameTypeBytes-1] == TypeBound
}

// Nonce tells objects apart: frames of an object that is encrypted are bound to it. All zero: none is known.
type Nonce [16]byte

// Opener opens what package keys has encrypted. Errors are those of keys.Ring.
type Opener interface {
	Open(encrypted, with []byte) ([]byte, error)
}

// boundWith is what is bound to an encrypted frame of an object. A catalogue, which brings the nonce, is bound to none.
func boundWith(typ uint8, nonce Nonce, at uint32) []byte {
	if typ == TypeCatalogue {
		nonce = Nonce{}
	}
	b := append([]byte("object frame "), typ)
	b = append(b, nonce[:]...)
	return binary.LittleEndian.AppendUint32(b, at)
}

// encryptBound appends a frame of an object to b, of which from is where the object begins; below 0: as much before it.
func encryptBound(s *keys.Encrypter, b []byte, from int, typ uint8, nonce Nonce, payload, scratch []byte) []byte {
	at := uint32(len(b) - from)
	encrypted := s.Encrypt(append(scratch[:0], typ), payload, boundWith(typ, nonce, at))
	return pack.AppendFrame(b, TypeBound, encrypted)
}

// openBound returns type and payload of a frame of an object, opened if it is encrypted. nonce is asked for only if it is.
func openBound(o Opener, fr pack.Frame, at uint32, nonce func() (Nonce, error)) (uint8, []byte, error) {
	if fr.Type != TypeBound {
		return fr.Type, fr.Payload, nil
	}
	if len(fr.Payload) < encryptedHead {
		return 0, nil, fmt.Errorf("%w: encrypted frame of %d bytes", ErrFrame, len(fr.Payload))
	}
	typ := fr.Payload[0]
	var bound Nonce
	if typ != TypeCatalogue {
		var err error
		if bound, err = nonce(); err != nil {
			return 0, nil, err
		}
	}
	if o == nil {
		o = (*keys.Ring)(nil)
	}
	plain, err := o.Open(fr.Payload[encryptedHead:], boundWith(typ, bound, at))
	return typ, plain, err
}

// opened tells what keeps a frame of an object from being opened, which is no damage, from damage. what names the frame.
func opened(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, keys.ErrKey), errors.Is(err, keys.ErrVersion), errors.Is(err, ErrUnreachable), errors.Is(err, ErrNotFound):
		return fmt.Errorf("%s: %w", what, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrDamaged, what, err)
}

// CheckObject reads an object that was built with a nonce back, each frame decoded and compared with its leaves.
func CheckObject(content []byte, catalogue uint32, o Opener) error {
	c, err := ParseCatalogue(content[catalogue:], catalogue, o)
	if err != nil {
		return err
	}
	for i := range c.Frames {
		f := &c.Frames[i]
		if _, err := decodeShared(content[f.At:f.At+f.Len], Ref{At: f.At, Len: f.Len}, o, func() (Nonce, error) { return c.Nonce, nil }); err != nil {
			return err
		}
	}
	return nil
}
