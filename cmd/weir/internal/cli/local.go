package cli

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/cmd/weir/internal/exit"
	"github.com/weirstor/weir/target/shell"
)

// Installation is the state of the Debian package on a computer.
type Installation struct {
	Installed bool
	Roles     []service.Role            // the services that are configured, if the user can see them
	Source    service.Role              // on a host with two gateways, the one for its own VMs
	Data      func(service.Role) string // returns the data directory of a service
}

// ReadInstallation returns the installation of this computer. Tests replace it.
var ReadInstallation = func() Installation {
	_, err := os.Stat("/lib/systemd/system/" + service.Gateway.Unit())
	found := Installation{
		Installed: err == nil,
		Source:    service.SourceGateway(),
		Data:      service.Role.Data,
	}

	// A daemon that the user has started at the default address hides the services.
	if _, err := runfile.At(client.DefaultAddress); err != nil {
		found.Roles = service.Configured()
	}
	return found
}

// sourceName is the value of --service for Installation.Source.
const sourceName = "source"

// Service is a daemon that the package runs on this computer.
type Service struct {
	Name  string // the value of --service
	Title string // for messages, such as "the gateway"
	role  service.Role
	data  string
}

func (in Installation) service(role service.Role) Service {
	s := Service{Name: string(role), Title: "the gateway", role: role, data: in.Data(role)}
	switch {
	case role == service.Provider:
		s.Title = "the provider node"
	case role == in.Source:
		s.Name = sourceName
		s.Title = "the gateway of this host's own volumes and VMs"
	case in.Source != "":
		s.Title = "the standby gateway"
	}
	return s
}

// services returns the services among which a command chooses: the node, the gateway of the host's
// own VMs, and then the standby gateway. Without a node, it returns at most one.
func (in Installation) services() ([]Service, error) {
	hasNode := slices.Contains(in.Roles, service.Provider)
	if hasNode && slices.Contains(in.Roles, service.SecondGateway) && in.Source == "" {
		return nil, api.WithAdvice(fmt.Errorf("%w: the link %s is missing", api.ErrUnavailable, service.SourceLink),
			api.Step("to repair the set-up, run", "weir setup source"))
	}

	var all []Service
	for _, role := range []service.Role{service.Provider, in.Source, service.Gateway, service.SecondGateway, service.Up} {
		if s := in.service(role); slices.Contains(in.Roles, role) && !slices.Contains(all, s) {
			all = append(all, s)
		}
	}

	if !hasNode {
		return all[:min(len(all), 1)], nil
	}
	return all, nil
}

// OnlyData returns the data directory of the only packaged service. If there are several, the error
// has the given command line for each of them.
func (in Installation) OnlyData(command string) (string, error) {
	switch len(in.Roles) {
	case 0:
		return "", fmt.Errorf("%w: --data is required, because this computer has no packaged service", exit.ErrUsage)
	case 1:
		return in.Data(in.Roles[0]), nil
	}

	var steps []string
	for _, role := range in.Roles {
		s := in.service(role)
		steps = append(steps, api.Step("for "+s.Title+", run", command+" --data "+shell.Word(s.data)))
	}
	return "", api.WithAdvice(fmt.Errorf("%w: this computer has several services", exit.ErrUsage), steps...)
}

// named returns the service for a value of --service.
func (in Installation) named(name string) (Service, error) {
	var names []string
	for _, role := range in.Roles {
		s := in.service(role)
		if name == s.Name || name == string(role) {
			return s, nil
		}
		names = append(names, s.Name)
	}

	err := fmt.Errorf("%w: this computer has no service %q", exit.ErrUsage, name)
	if len(names) == 0 {
		return Service{}, api.Advise(err, "--service needs the services of the Debian package, which only root can use")
	}
	return Service{}, api.Advise(err, "its services are: %s", strings.Join(names, ", "))
}

// checkRunning returns an error with advice if the service has announced no address.
func (s Service) checkRunning() error {
	if _, err := runfile.InDir(s.data); err != nil {
		return s.explain(fmt.Errorf("%w: %w", api.ErrUnavailable, err))
	}
	return nil
}

// explain replaces the advice of an error that shows the service to be down.
func (s Service) explain(err error) error {
	return api.WithAdvice(err, api.Step("to see whether the service is running, run", "systemctl status "+s.role.Unit()))
}

// ask connects to the service, and runs call.
func (s Service) ask(call func(*client.Client) error) error {
	r := &Remote{chosen: s}
	return r.adviseOnRefusal(r.Do(call))
}

// adviseOnRefusal corrects the client's advice for a refused connection, which is to run weir up,
// on a computer that has the package.
func (r *Remote) adviseOnRefusal(err error) error {
	switch {
	case !errors.Is(err, syscall.ECONNREFUSED):
		return err
	case r.connected != Service{}:
		return r.connected.explain(err)
	case !r.namesDaemon() && ReadInstallation().Installed:
		return api.WithAdvice(err, api.Step("if Weir is not set up on this computer yet, run as root", "weir setup"))
	}
	return err
}
