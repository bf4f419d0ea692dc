package rpc

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/pack"
)

// ToUUID reads the 16 bytes of a UUID field.
func ToUUID(b []byte) (ident.UUID, error) {
	if len(b) != 16 {
		return ident.UUID{}, fmt.Errorf("%w: UUID of %d bytes", ErrBadRequest, len(b))
	}
	return ident.UUID(b), nil
}

// FromPoint returns p as a message; the zero point is nil.
func FromPoint(p ident.Point) *Point {
	if p.IsZero() {
		return nil
	}
	return &Point{Group: p.Group.UUID[:], Timeline: p.Timeline.UUID[:], End: uint64(p.End), Digest: p.Digest[:]}
}

// ToPoint reads a point; nil is the zero point.
func ToPoint(m *Point) (ident.Point, error) {
	if m == nil {
		return ident.Point{}, nil
	}

	p := ident.Point{End: ident.Seq(m.GetEnd())}
	var err error
	if p.Group.UUID, err = ToUUID(m.GetGroup()); err != nil {
		return ident.Point{}, fmt.Errorf("group of a point: %w", err)
	}
	if p.Timeline.UUID, err = ToUUID(m.GetTimeline()); err != nil {
		return ident.Point{}, fmt.Errorf("timeline of a point: %w", err)
	}
	if len(m.GetDigest()) != len(p.Digest) {
		return ident.Point{}, fmt.Errorf("%w: digest of %d bytes", ErrBadRequest, len(m.GetDigest()))
	}

	copy(p.Digest[:], m.GetDigest())
	return p, nil
}

// FromScheme returns s as a message; the zero scheme is nil.
func FromScheme(s leaf.Scheme) *LeafScheme {
	if s.Key.IsZero() {
		return nil
	}
	return &LeafScheme{Key: s.Key.Bytes(), Boundary: uint64(s.Boundary % leaf.AllBlocks)}
}

// ToScheme reads a leaf scheme; nil is the zero scheme.
func ToScheme(m *LeafScheme) (leaf.Scheme, error) {
	key, err := leaf.KeyOf(m.GetKey())
	switch {
	case err != nil:
		return leaf.Scheme{}, fmt.Errorf("%w: %w", ErrBadRequest, err)
	case m.GetBoundary() == 0:
		return key.Scheme(), nil
	}
	return key.Below(int64(min(m.GetBoundary(), leaf.AllBlocks))), nil
}

// ToGroup reads the ID of a group.
func ToGroup(b []byte) (ident.GroupID, error) {
	u, err := ToUUID(b)
	if err != nil {
		return ident.GroupID{}, fmt.Errorf("group: %w", err)
	}
	return ident.GroupID{UUID: u}, nil
}

// ToPackID reads the ID of a pack.
func ToPackID(b []byte) (pack.ID, error) {
	if len(b) != len(pack.ID{}) || b[0] != pack.AlgSHA256 {
		return pack.ID{}, fmt.Errorf("%w: pack ID of %d bytes", ErrBadRequest, len(b))
	}
	return pack.ID(b), nil
}
