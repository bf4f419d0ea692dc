package replicate

import (
	"crypto/sha256"

	"github.com/weirstor/weir/intercept/ident"
)

// FailedOver is whom a group belongs to from a failover until a gateway takes it: an ID that no gateway has, so that the one
// that held it is fenced. The group keeps the name of that gateway.
func FailedOver(group ident.GroupID) ident.UUID {
	sum := sha256.Sum256(append([]byte("failed over "), group.UUID[:]...))
	u := ident.UUID(sum[:16])
	u[6], u[8] = u[6]&0x0f|0x80, u[8]&0x3f|0x80 // version 8, RFC 9562 section 5.8
	return u
}
