package pack

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
)

// AlgSHA256 is the algorithm byte of an ID that is a SHA-256.
const AlgSHA256 = 1

// ID names a pack by its content: one algorithm byte and a 32-byte digest of the whole file.
type ID [33]byte

// Sum returns the ID of the pack whose bytes are b.
func Sum(b []byte) ID {
	var id ID
	id[0] = AlgSHA256
	d := sha256.Sum256(b)
	copy(id[1:], d[:])
	return id
}

// Namer computes the ID of a pack incrementally, so that data can be hashed while it is still in
// the CPU cache. It is not safe for concurrent use.
type Namer struct{ h hash.Hash }

// NewNamer returns an empty Namer.
func NewNamer() *Namer { return &Namer{sha256.New()} }

// Reset discards the bytes added so far.
func (n *Namer) Reset() { n.h.Reset() }

// Add adds the next bytes of the pack.
func (n *Namer) Add(b []byte) { n.h.Write(b) }

// ID returns the ID of a pack of the bytes that were added.
func (n *Namer) ID() (id ID) {
	id[0] = AlgSHA256
	n.h.Sum(id[:1])
	return id
}

// IsZero reports whether id is the zero ID, which names no pack.
func (id ID) IsZero() bool { return id == ID{} }

// String returns the ID as 66 hexadecimal digits.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID is the inverse of ID.String.
func ParseID(s string) (ID, error) {
	var id ID
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(id) {
		return ID{}, fmt.Errorf("%q is not a pack ID", s)
	}
	copy(id[:], b)
	if id[0] != AlgSHA256 {
		return ID{}, fmt.Errorf("pack ID %s: %w: hash algorithm %d", s, ErrVersion, id[0])
	}
	return id, nil
}

// MarshalText implements encoding.TextMarshaler.
func (id ID) MarshalText() ([]byte, error) { return []byte(id.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (id *ID) UnmarshalText(b []byte) error {
	v, err := ParseID(string(b))
	if err == nil {
		*id = v
	}
	return err
}

// Ref names a pack and its size in bytes.
type Ref struct {
	ID   ID     `json:"id"`
	Size uint32 `json:"size"`
}

// Pack is a finished pack in memory. Bytes must not be changed.
type Pack struct {
	Ref
	Bytes  []byte
	Pooled bool // Bytes is from Buffers; the last user may give it back

	Lent []DedupRange // ranges that the provider is known to store already, in order
}
