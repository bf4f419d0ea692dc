package ident

import "crypto/sha256"

// A volume that is recreated from a recovery point needs a new ID, but is still the same volume for
// its owner. The IDs show this relation themselves, so that it holds on every gateway and node
// without any record. The lineage of an ID is its last bytes, masked with a hash of the bytes
// before them. IDs of one lineage therefore share no visible part.
const lineageBytes = 7

// Recreated returns a fresh random ID that has the same lineage as v.
func (v VolumeID) Recreated() VolumeID {
	id := NewVolumeID()
	have, want := id.Lineage(), v.Lineage()
	for i := range lineageBytes {
		id.UUID[len(id.UUID)-lineageBytes+i] ^= have[i] ^ want[i]
	}
	return id
}

// SameLineage reports whether v and other are the same volume, or are connected by calls of
// Recreated.
func (v VolumeID) SameLineage(other VolumeID) bool { return v.Lineage() == other.Lineage() }

// Lineage returns the part of the identity that Recreated preserves.
func (v VolumeID) Lineage() (out [lineageBytes]byte) {
	split := len(v.UUID) - lineageBytes
	mask := sha256.Sum256(v.UUID[:split])
	for i := range out {
		out[i] = v.UUID[split+i] ^ mask[i]
	}
	return out
}
