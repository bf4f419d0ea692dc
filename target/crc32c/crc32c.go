package crc32c

import (
	"hash"
	"hash/crc32"
)

var (
	table = crc32.MakeTable(crc32.Castagnoli)
	blank [crc32.Size]byte
)

// Sum returns the checksum of b.
func Sum(b []byte) uint32 { return crc32.Checksum(b, table) }

// Update extends the checksum sum with the bytes in b.
func Update(sum uint32, b []byte) uint32 { return crc32.Update(sum, table, b) }

// SumBlanked returns the checksum of a structure that stores its own checksum at b[field:], with
// zeroes for those four bytes.
func SumBlanked(b []byte, field int) uint32 {
	return Update(Update(Sum(b[:field]), blank[:]), b[field+len(blank):])
}

// New returns a hash that computes the checksum of a stream.
func New() hash.Hash32 { return crc32.New(table) }
