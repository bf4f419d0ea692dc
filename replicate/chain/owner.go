package chain

import (
	"crypto/sha256"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
)

// FailedOver returns the owner ID of a group from its failover until a gateway takes it over. No
// gateway has this ID, so the previous owner is fenced. The group keeps the name of the previous
// owner.
func FailedOver(group ident.GroupID) ident.UUID {
	return syntheticOwner(append([]byte("failed over "), group.UUID[:]...))
}

// Successor returns the owner ID that a gateway sets when it hands a group over at p, its newest
// point. No gateway has this ID. It is derived from p, so it also records where the history ends.
func Successor(p ident.Point) ident.UUID {
	return syntheticOwner(fmt.Appendf(nil, "handed over at %x %x %d %x", p.Group.UUID[:], p.Timeline.UUID[:], p.End, p.Digest))
}

// HandedOver reports whether a group with this head and owner was handed over, with all writes of
// its last gateway included in head.
func HandedOver(head ident.Point, owner ident.UUID) bool {
	return !head.IsZero() && MayBeSyntheticOwner(owner) && owner == Successor(head)
}

// MayBeSyntheticOwner reports whether owner could have come from FailedOver or Successor. It is a
// cheap test that avoids computing their hashes.
func MayBeSyntheticOwner(owner ident.UUID) bool { return owner[6]&0xf0 == 0x80 }

func syntheticOwner(seed []byte) ident.UUID {
	sum := sha256.Sum256(seed)
	u := ident.UUID(sum[:16])
	u[6], u[8] = u[6]&0x0f|0x80, u[8]&0x3f|0x80 // version 8, RFC 9562 section 5.8
	return u
}
