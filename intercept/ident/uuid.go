package ident

import (
	"fmt"
	"uuid"
)

// UUID is a random (version 4) UUID of RFC 9562, section 5.4. The zero UUID means "none".
type UUID [16]byte

// NewUUID returns a fresh random UUID.
func NewUUID() UUID { return UUID(uuid.NewV4()) }

// ownNames is the UUID version of the volume IDs for which HasUniqueNames is true. Version 8 is
// reserved for custom use (RFC 9562, section 5.8).
const ownNames = 8

// NewVolumeID returns a fresh random ID for a volume.
func NewVolumeID() VolumeID {
	u := NewUUID()
	u[6] = u[6]&0x0f | ownNames<<4
	return VolumeID{u}
}

// HasUniqueNames reports whether the names under which hosts see volume u include its ID. It is
// false for older volumes, which have version 4 IDs and keep the names that their hosts already
// know.
func (u UUID) HasUniqueNames() bool { return u[6]>>4 == ownNames }

// IsZero reports whether u is the zero UUID.
func (u UUID) IsZero() bool { return u == UUID{} }

// String returns the canonical 36-character form.
func (u UUID) String() string { return uuid.UUID(u).String() }

// ParseUUID reads the canonical form. It rejects the other forms that uuid.Parse accepts, because
// a name may consist of 32 hexadecimal digits.
func ParseUUID(s string) (UUID, error) {
	const canonicalLength = 36
	u, err := uuid.Parse(s)
	if err != nil || len(s) != canonicalLength {
		return UUID{}, fmt.Errorf("%q is not a UUID", s)
	}
	return UUID(u), nil
}

// MarshalText implements encoding.TextMarshaler.
func (u UUID) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *UUID) UnmarshalText(b []byte) error {
	v, err := ParseUUID(string(b))
	if err == nil {
		*u = v
	}
	return err
}

// The identifier types are distinct so that the compiler catches mix-ups.
type (
	// GroupID identifies a consistency group for its whole life, on the gateway and at the
	// provider.
	GroupID struct{ UUID }
	// VolumeID identifies a volume for its whole life. A volume's name can be reused later, but its
	// ID never is.
	VolumeID struct{ UUID }
	// Timeline names one uninterrupted history of a group.
	Timeline struct{ UUID }
	// ClusterID names a provider cluster.
	ClusterID struct{ UUID }
)
