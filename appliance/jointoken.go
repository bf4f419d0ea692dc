package appliance

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/target/shell"
)

// CheckJoinToken returns api.ErrInvalid if a token is for another role than that of a daemon.
// Joining would use the token up, and leave a certificate with which the daemon cannot start.
func CheckJoinToken(token string, role api.Role) error {
	want := string(certs.Gateway)
	if role == api.RoleProvider {
		want = string(certs.Node)
	}

	t, err := enroll.Parse(token)
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if t.Role != want {
		return api.WithAdvice(fmt.Errorf("%w: the token is for the role %s, and not for a %s", api.ErrInvalid, t.Role, want),
			api.Step("to create the right one, run on a provider node", "weir cluster token --role "+shell.Word(want)))
	}
	return nil
}
