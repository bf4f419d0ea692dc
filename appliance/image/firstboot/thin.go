package firstboot

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
)

// ThinPoints runs weir snapshot thin at this appliance's node, with the rights of root.
func (m *Machine) ThinPoints(ctx context.Context, machine string, in api.ThinRequest) (out api.Thinned, err error) {
	for _, role := range m.activeRoles() {
		if role == string(api.RoleGateway) {
			continue
		}
		err = m.atRole(role, func(daemon *client.Client) (err error) {
			out, err = daemon.ThinPoints(ctx, machine, in)
			return err
		})
		return out, err
	}
	return out, refuse("", "this appliance stores no recovery points; use the screen of a provider node")
}
