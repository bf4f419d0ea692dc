package storepack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/replicate/pack"
)

// TypeBound is the type of an encrypted frame of an object. The frame is bound to its location: it
// can be decrypted only at its own offset in its own object.
const TypeBound = 6

// frameTypeBytes is the length of a frame up to and including its type.
const frameTypeBytes = 5

// Nonce is a random value that identifies an object. The encrypted frames of the object are bound
// to it. The zero Nonce means unknown.
type Nonce [16]byte

// Opener decrypts data that package keys has encrypted. The errors are those of keys.Ring.
type Opener interface {
	Open(encrypted, with []byte) ([]byte, error)
}

// boundWith returns the associated data of an encrypted frame of an object. The catalogue contains
// the nonce, so it cannot be bound to it.
func boundWith(typ uint8, nonce Nonce, at uint32) []byte {
	if typ == TypeCatalogue {
		nonce = Nonce{}
	}
	b := append([]byte("object frame "), typ)
	b = append(b, nonce[:]...)
	return binary.LittleEndian.AppendUint32(b, at)
}

// encryptBound appends an encrypted frame of an object to b. from is the offset in b at which the
// object starts, and is negative if the object starts before b.
func encryptBound(s *keys.Encrypter, b []byte, from int, typ uint8, nonce Nonce, payload, scratch []byte) []byte {
	at := uint32(len(b) - from)
	encrypted := s.Encrypt(append(scratch[:0], typ), payload, boundWith(typ, nonce, at))
	return pack.AppendFrame(b, TypeBound, encrypted)
}

// openBound returns the type and payload of a frame of an object, decrypting it if necessary. It
// calls nonce only for an encrypted frame.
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

// opened classifies an error from opening a frame of an object. An unavailable key or object is
// returned as such, and anything else as ErrDamaged. what names the frame in the message.
func opened(what string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, keys.ErrKey), errors.Is(err, keys.ErrVersion), errors.Is(err, ErrUnreachable), errors.Is(err, ErrNotFound):
		return fmt.Errorf("%s: %w", what, err)
	}
	return fmt.Errorf("%w: %s: %w", ErrDamaged, what, err)
}

// CheckObject verifies an object that was built with a nonce, by decoding each frame and comparing
// its blocks with their leaves.
func CheckObject(content []byte, catalogue uint32, o Opener, leafKeys *LeafKeys) error {
	c, err := ParseCatalogue(content[catalogue:], catalogue, o)
	if err != nil {
		return err
	}
	nonce := func() (Nonce, error) { return c.Nonce, nil }
	for i := range c.Frames {
		f := &c.Frames[i]
		if _, err := decodeShared(content[f.At:f.At+f.Len], Ref{At: f.At, Len: f.Len}, o, leafKeys, nonce); err != nil {
			return err
		}
	}
	return nil
}
