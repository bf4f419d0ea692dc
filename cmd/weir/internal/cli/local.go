package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/setup/service"
)

// gatewayCommands are the top-level commands that go to the gateway of a computer that also runs a node.
var gatewayCommands = []string{"protect", "restore", "pair"}

// serviceData returns the data directory of the packaged service that c should use. It returns "" if the user can see no such
// service, or runs a daemon of their own at the default address.
func serviceData(c *cobra.Command) (string, error) {
	roles := service.Configured()
	if _, err := runfile.At(client.DefaultAddress); err == nil || len(roles) == 0 {
		return "", nil
	}
	for c != nil && c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}
	preferred := []service.Role{service.Provider, service.Gateway, service.Up}
	if c != nil && slices.Contains(gatewayCommands, c.Name()) {
		preferred = []service.Role{service.Gateway, service.Up, service.Provider}
	}
	// A service that is down is not replaced by another, for which the command would mean something else.
	role := preferred[slices.IndexFunc(preferred, func(r service.Role) bool { return slices.Contains(roles, r) })]
	if _, err := runfile.InDir(role.Data()); err != nil {
		return "", api.Advise(fmt.Errorf("%w: %w", api.ErrUnavailable, err), "%s", api.Step("to see whether the service is running", "systemctl status "+role.Unit()))
	}
	return role.Data(), nil
}
