package manifest

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/target/crc32c"
)

// ErrDamaged means that a part is corrupt.
var ErrDamaged = errors.New("the list of recovery points in the bucket is damaged")

// A part consists of a header and a piece of a stream.
const (
	partMagic     = "WEIRPAST"
	partVersion   = 1
	partHeadBytes = 16
	partBytesMax  = 4 << 20 // maximum size of the piece

	flagLast      = 1
	flagEncrypted = 2
)

// associatedData returns the associated data of an encrypted part, which ensures that the part can
// be decrypted only under its own name.
func associatedData(name string) []byte { return []byte("past " + name) }

// encodePart encodes the part with the given name. encrypter may be nil.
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
		b = encrypter.Encrypt(b, piece, associatedData(name))
	}

	binary.LittleEndian.PutUint32(b[12:], partSum(b))
	return b
}

// partSum returns the checksum of a part, which covers all bytes except the checksum field.
func partSum(b []byte) uint32 {
	return crc32c.Update(crc32c.Sum(b[:12]), b[partHeadBytes:])
}

// decodePart returns the piece of the stream that a part contains. It decrypts an encrypted part
// with ring, and passes on ring's errors.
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
		if piece, err = ring.Open(piece, associatedData(name)); err != nil {
			return nil, false, fmt.Errorf("%s: %w", name, err)
		}
	}

	return piece, last, nil
}
