package ident

import "bytes"

// StagingSuffix ends the ID of every staging volume.
const StagingSuffix = "staging"

// Staging returns the ID of the hidden volume in which the provider collects the blocks of a large
// round for v.
func (v VolumeID) Staging() VolumeID {
	for i := range v.UUID {
		v.UUID[i] = ^v.UUID[i]
	}
	copy(v.UUID[len(v.UUID)-len(StagingSuffix):], StagingSuffix)
	return v
}

// IsStaging reports whether v is a result of Staging.
func (v VolumeID) IsStaging() bool { return bytes.HasSuffix(v.UUID[:], []byte(StagingSuffix)) }
