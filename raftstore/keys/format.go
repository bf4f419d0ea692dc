package keys

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// Constants of the ring's file format. See docs/dev/formats/keys.md, section 2.
const (
	ringMagic       = "WEIRKEYS"
	ringVersion     = 1
	ringFixed       = 9 // magic, version
	entryFixed      = 16 + 8 + 8 + 1 + 1 + 8 + 8
	wrappedBytesMax = 16 << 10
	entriesMax      = 1 << 20
	ringBytesMax    = 64 << 20
)

// Kinds of wrapping.
const (
	byFile    = 1
	byCommand = 2
)

// entry is one data key of the ring.
type entry struct {
	group   ident.GroupID
	id      ID
	created time.Time // with a resolution of seconds
	active  bool      // new packs are encrypted with it
	kind    byte      // how it is wrapped
	by      ID        // fingerprint of the key file that wraps it; zero for a command
	check   [8]byte   // checkValue the key
	wrapped []byte
}

// encodeRing returns the file's bytes.
func encodeRing(entries []entry) []byte {
	b := append([]byte(ringMagic), ringVersion)
	b = binary.AppendUvarint(b, uint64(len(entries)))
	for i := range entries {
		e := &entries[i]
		b = append(b, e.group.UUID[:]...)
		b = append(b, e.id[:]...)
		b = binary.LittleEndian.AppendUint64(b, uint64(e.created.Unix()))

		active := byte(0)
		if e.active {
			active = 1
		}

		b = append(b, active, e.kind)
		b = append(b, e.by[:]...)
		b = append(b, e.check[:]...)
		b = binary.AppendUvarint(b, uint64(len(e.wrapped)))
		b = append(b, e.wrapped...)
	}

	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

// decodeRing reads the file's bytes. Allocations are bounded by len(b).
func decodeRing(b []byte) ([]entry, error) {
	if len(b) < ringFixed+4 || string(b[:len(ringMagic)]) != ringMagic {
		return nil, fmt.Errorf("%w: %d bytes that do not begin with %s", ErrRing, len(b), ringMagic)
	}

	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if got := crc32c.Sum(body); got != sum {
		return nil, fmt.Errorf("%w: checksum %08x, want %08x", ErrRing, got, sum)
	}
	if v := b[len(ringMagic)]; v != ringVersion {
		return nil, fmt.Errorf("%w: key ring of version %d, this build reads %d", ErrVersion, v, ringVersion)
	}

	n, k := binary.Uvarint(body[ringFixed:])
	if k <= 0 || n > entriesMax || n > uint64(len(body)/entryFixed) {
		return nil, fmt.Errorf("%w: %d keys in %d bytes", ErrRing, n, len(b))
	}

	rest := body[ringFixed+k:]
	entries := make([]entry, n)
	var err error
	for i := range entries {
		if rest, err = entries[i].parse(rest); err != nil {
			return nil, fmt.Errorf("%w: key %d of %d: %w", ErrRing, i, n, err)
		}
	}

	if len(rest) > 0 {
		return nil, fmt.Errorf("%w: %d bytes behind the last key", ErrRing, len(rest))
	}
	return entries, nil
}

// parse decodes one entry from b and returns the rest of b.
func (e *entry) parse(b []byte) ([]byte, error) {
	if len(b) < entryFixed {
		return nil, fmt.Errorf("%d bytes, want %d", len(b), entryFixed)
	}

	e.group.UUID = ident.UUID(b[:16])
	e.id = ID(b[16:24])
	e.created = time.Unix(int64(binary.LittleEndian.Uint64(b[24:])), 0)

	active, kind := b[32], b[33]
	if active > 1 || kind != byFile && kind != byCommand {
		return nil, fmt.Errorf("key %s: state %d, kind of wrapping %d", e.id, active, kind)
	}

	e.active, e.kind = active == 1, kind
	e.by, e.check = ID(b[34:42]), [8]byte(b[42:50])
	n, k := binary.Uvarint(b[entryFixed:])
	b = b[entryFixed:]
	if k <= 0 || n > wrappedBytesMax || n > uint64(len(b)-k) {
		return nil, fmt.Errorf("key %s: %d bytes wrapped of %d", e.id, n, len(b))
	}

	e.wrapped = append([]byte(nil), b[k:k+int(n)]...)
	return b[k+int(n):], nil
}
