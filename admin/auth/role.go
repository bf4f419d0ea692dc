package auth

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Role is a level of permission. The zero Role permits nothing.
type Role string

// The roles. Each includes the rights of those before it.
const (
	Viewer   Role = "viewer"
	Operator Role = "operator"
	Admin    Role = "admin"
)

// Protector is the role of the token of a protected server. It includes none of the other roles,
// and permits only the calls that copy the server's own disks.
const Protector Role = "protector"

// Roles lists the roles of users and ordinary tokens, the weakest first.
var Roles = []Role{Viewer, Operator, Admin}

// ParseRole parses the name of a role. It returns api.ErrInvalid for an unknown name.
func ParseRole(s string) (Role, error) {
	if !slices.Contains(Roles, Role(s)) {
		return "", api.At("role", fmt.Errorf("%w: role %q must be one of viewer, operator, admin", api.ErrInvalid, s))
	}
	return Role(s), nil
}

// May reports whether r includes the rights of need.
func (r Role) May(need Role) bool {
	have, want := slices.Index(Roles, r), slices.Index(Roles, need)
	return want >= 0 && have >= want
}
