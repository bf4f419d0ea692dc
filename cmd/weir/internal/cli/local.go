package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/setup/service"
)

// gatewayCommands are the top-level commands that go to the gateway of a computer that also runs a
// node.
var gatewayCommands = []string{"protect", "restore", "pair"}

// visibleServices returns the packaged services that the user can see, unless they run a daemon of
// their own at the default address.
func visibleServices() []service.Role {
	if _, err := runfile.At(client.DefaultAddress); err == nil {
		return nil
	}
	return service.Configured()
}

// serviceData returns the data directory of the packaged service that c should use, or "" if there
// are no visibleServices.
func serviceData(c *cobra.Command) (string, error) {
	roles := visibleServices()
	if len(roles) == 0 {
		return "", nil
	}

	for c != nil && c.HasParent() && c.Parent().HasParent() {
		c = c.Parent()
	}

	preferred := []service.Role{service.Provider, service.Gateway, service.Up}
	if c != nil && slices.Contains(gatewayCommands, c.Name()) {
		preferred = []service.Role{service.Gateway, service.Up, service.Provider}
	}

	// A service that is down is not replaced by another, for which the command would mean something
	// else.
	role := preferred[slices.IndexFunc(preferred, func(r service.Role) bool { return slices.Contains(roles, r) })]
	if c != nil && slices.Contains(roles, service.Provider) && slices.Contains(roles, service.SecondGateway) {
		var err error
		if role, err = chooseDirection(c); err != nil {
			return "", err
		}
	}

	if _, err := runfile.InDir(role.Data()); err != nil {
		return "", api.Advise(fmt.Errorf("%w: %w", api.ErrUnavailable, err), "%s", api.Step("to see whether the service is running", "systemctl status "+role.Unit()))
	}
	return role.Data(), nil
}

// homeFlags are the flags of weir failback that only a gateway uses.
var homeFlags = []string{"yes", "dry-run", "dir", "libvirt", "release", "undo", "lost"}

// chooseDirection returns the service for a top-level command on a host that is both a source host
// and a standby host.
func chooseDirection(c *cobra.Command) (service.Role, error) {
	switch source := service.SourceGateway(); {
	case source == "":
		return "", api.Advise(fmt.Errorf("%w: the link %s is missing", api.ErrUnavailable, service.SourceLink), "%s", api.Step("to repair the set-up", "weir setup source"))
	case c.Name() == "migrate":
		return "", api.Advise(fmt.Errorf("%w: this computer is both a source host and a standby host, so machines can move in either direction", api.ErrInvalid),
			"to move the other site's machines here, add --data %s; to move this host's machines away, add --data %s", service.Provider.Data(), service.SourceLink)
	case slices.Contains(gatewayCommands, c.Name()), c.Name() == "failback" && (slices.ContainsFunc(homeFlags, c.Flags().Changed) || awaitsMachines(source)):
		return source, nil
	}
	fmt.Fprintf(c.ErrOrStderr(), "note: this command concerns the other site's machines; for this host's own VMs, add --data %s\n", service.SourceLink)
	return service.Provider, nil
}

// awaitsMachines reports whether a gateway has a part in an unfinished failback.
func awaitsMachines(gateway service.Role) bool {
	d, err := client.New(client.Options{Data: gateway.Data()})
	if err != nil {
		return false
	}
	defer d.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	runs, _ := client.Do(ctx, d, calls.ListFailbackRuns, calls.None{}) // without its cluster, it can authorize none
	return slices.ContainsFunc(runs.Items, func(r api.FailbackRun) bool { return r.Ended.IsZero() })
}
