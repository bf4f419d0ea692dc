package past

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/target/crc32c"
)

// ErrDamaged says that a part is not what was stored.
var ErrDamaged = errors.New("the past that the bucket tells is damaged")

// A part is a head and a piece of the stream.
const (
	partMagic     = "WEIRPAST"
	partVersion   = 1
	partHeadBytes = 16
	partBytesMax  = 4 << 20 // of the stream

	flagLast      = 1
	flagEncrypted = 2
)

// boundTo is what is bound to an encrypted part: it can be opened under its name and no other.
func boundTo(name string) []byte { return []byte("past " + name) }

// encodePart returns the part that has the name. encrypter may be nil.
func encodePart(name string, piece []byte, last bool, encrypter *keys.Encrypter) []byte {
	b := append(make([]byte, 0, partHeadBytes+keys.Overhead+len(piece)), partMagic...)
	b = append(b, partVersion, 0, 0, 0, 0, 0, 0, 0)
	if last {
		b[9] |= flagLast
	}
	if encrypter == nil {
		b = append(b, piece...)
	} else {
		b[9] |= flagEncrypted
		b = encrypter.Encrypt(b, piece, boundTo(name))
	}
	binary.LittleEndian.PutUint32(b[12:], partSum(b))
	return b
}

// partSum covers everything but itself.
func partSum(b []byte) uint32 {
	return crc32c.Update(crc32c.Sum(b[:12]), b[partHeadBytes:])
}

// decodePart returns the piece of the stream that a part has. ring opens one that is encrypted; its errors come through.
func decodePart(name string, b []byte, ring *keys.Ring) (piece []byte, last bool, err error) {
	switch {
	case len(b) < partHeadBytes || string(b[:8]) != partMagic:
		return nil, false, fmt.Errorf("%w: %s: %d bytes without its head", ErrDamaged, name, len(b))
	case b[8] != partVersion:
		return nil, false, fmt.Errorf("%w: %s is of version %d, this build reads %d", ErrDamaged, name, b[8], partVersion)
	}
	if got, want := partSum(b), binary.LittleEndian.Uint32(b[12:]); got != want {
		return nil, false, fmt.Errorf("%w: %s has the checksum %08x, want %08x", ErrDamaged, name, got, want)
	}
	piece, last = b[partHeadBytes:], b[9]&flagLast != 0
	if b[9]&flagEncrypted != 0 {
		if piece, err = ring.Open(piece, boundTo(name)); err != nil {
			return nil, false, fmt.Errorf("%s: %w", name, err)
		}
	}
	return piece, last, nil
}
