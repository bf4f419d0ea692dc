package chain

import (
	"crypto/sha256"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
)

// FailedOver is whom a group belongs to from a failover until a gateway takes it: an ID that no gateway has, so that the one
// that had it is fenced. The group keeps the name of that gateway.
func FailedOver(group ident.GroupID) ident.UUID {
	return nobody(append([]byte("failed over "), group.UUID[:]...))
}

// Successor is whom a group is left to by a gateway that hands it over at p, its newest point: a name that no gateway has,
// and that says where the history ends.
func Successor(p ident.Point) ident.UUID {
	return nobody(fmt.Appendf(nil, "handed over at %x %x %d %x", p.Group.UUID[:], p.Timeline.UUID[:], p.End, p.Digest))
}

// HandedOver reports whether a group with this head and owner was left to another gateway, with all that its last one had.
func HandedOver(head ident.Point, owner ident.UUID) bool {
	return !head.IsZero() && MayBeNobody(owner) && owner == Successor(head)
}

// MayBeNobody is false of an owner that neither FailedOver nor Successor returns, and spares their hashes.
func MayBeNobody(owner ident.UUID) bool { return owner[6]&0xf0 == 0x80 }

func nobody(seed []byte) ident.UUID {
	sum := sha256.Sum256(seed)
	u := ident.UUID(sum[:16])
	u[6], u[8] = u[6]&0x0f|0x80, u[8]&0x3f|0x80 // version 8, RFC 9562 section 5.8
	return u
}
