package pack

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/errkind"
)

// Constants of the format, from docs/dev/formats/pack.md.
const (
	MaxBytes        = 8 << 20 // a pack is never larger
	HeaderBytes     = 16
	FrameHeadBytes  = 12
	Version         = 1
	MaxPayloadBytes = MaxBytes - HeaderBytes - FrameHeadBytes // the largest frame payload
)

var magic = [8]byte{'W', 'E', 'I', 'R', 'P', 'A', 'C', 'K'}

// Kind says what the frames of a pack are.
type Kind uint8

const (
	Wire  Kind = 1 // encoded changes of one epoch, from gateway to provider
	Store Kind = 2 // the provider's own frames of volume content
	Bulk  Kind = 3 // whole slots of one epoch, from gateway to provider, which stores them as they are
)

func (k Kind) String() string {
	switch k {
	case Wire:
		return "wire"
	case Store:
		return "store"
	case Bulk:
		return "bulk"
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// Errors for invalid or full packs. Each is wrapped with the pack, the offset, and the actual and
// expected values.
var (
	ErrCorrupt   = errkind.Invalid.Errorf("pack is damaged")
	ErrVersion   = errkind.Invalid.Errorf("pack is of an unsupported version")
	ErrTruncated = errkind.Invalid.Errorf("pack is truncated")
	ErrFull      = errors.New("pack is full")
)

// frameSum is the CRC-32C of a frame: its type, its length and its payload.
func frameSum(head []byte, payload []byte) uint32 {
	return crc32c.Update(crc32c.Sum(head[4:FrameHeadBytes]), payload)
}

func putHeader(b []byte, kind Kind) {
	copy(b, magic[:])
	b[8] = Version
	b[9] = byte(kind)
	b[10], b[11] = 0, 0
	binary.LittleEndian.PutUint32(b[12:], crc32c.Sum(b[:12]))
}

func readHeader(b []byte) (Kind, error) {
	if IsShort(b) {
		return Wire, nil
	}
	if len(b) < HeaderBytes {
		return 0, fmt.Errorf("%w: %d bytes, header has %d", ErrTruncated, len(b), HeaderBytes)
	}
	if [8]byte(b[:8]) != magic {
		return 0, fmt.Errorf("%w: magic is %q, want %q", ErrCorrupt, b[:8], magic[:])
	}
	if got, want := crc32c.Sum(b[:12]), binary.LittleEndian.Uint32(b[12:]); got != want {
		return 0, fmt.Errorf("%w: header checksum is %08x, want %08x", ErrCorrupt, got, want)
	}
	if b[8] != Version {
		return 0, fmt.Errorf("%w: %d, this build reads %d", ErrVersion, b[8], Version)
	}

	kind := Kind(b[9])
	if kind < Wire || kind > Bulk {
		return 0, fmt.Errorf("%w: unknown kind %d", ErrVersion, b[9])
	}
	return kind, nil
}
