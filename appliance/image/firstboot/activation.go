package firstboot

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"net/url"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/setup"
	"github.com/weirstor/weir/raftstore/enroll"
)

// Activation sets up an appliance from the form or the API, in any number of attempts: Plan and
// Apply until both succeed, then Finish. It is not safe for concurrent use.
type Activation struct {
	Machine     *Machine
	Join        setup.JoinFunc
	WebDir      string // has the certificate of the set-up page, which new roles take over
	ReleasePort func() // closes the listener of the set-up page, whose port a role needs

	temporary []api.NetworkCard // with the addresses that were added by hand
	before    networkState
}

// State returns the facts from which a client composes its request.
func (m *Machine) State() api.SetupState {
	state := api.SetupState{Unset: m.UnconfiguredReason(), Disks: m.Disks(), Cards: m.Cards(), Clock: m.Clock()}
	if s, err := m.currentSettings(); err == nil {
		state.Hostname = s.Hostname
		state.Role = s.choice()
		node, _ := m.configOf(s, roleProvider) // Apply reports invalid settings
		if host, _, _ := net.SplitHostPort(node.Advertise); host != "" {
			state.Advertise = node.Advertise
		}
	}
	return state
}

// Apply joins or creates the cluster, starts the roles, sets the admin's password, and only then
// saves the settings. After an error, no role is running. It deletes no data, and can be repeated
// after an error or a power cut at any step.
func (a *Activation) Apply(ctx context.Context, p *Plan) (api.SetupResult, error) {
	m := a.Machine
	unlock, err := m.lock()
	if err != nil {
		return api.SetupResult{}, err
	}
	defer unlock()

	if m.UnconfiguredReason() == "" {
		return api.SetupResult{}, ErrIsSetUp
	}

	a.before = networkState{settings: *m.networkSettings(), cards: m.Cards(), temporary: a.temporary}
	result, err := a.apply(ctx, p)
	if err != nil {
		// Each part of the rollback runs even if another fails.
		stopErr := m.stopRoles(ctx, Roles...)
		removeErr := m.removeRoleConfigs()
		networkErr := a.restoreNetwork(ctx)
		err = errors.Join(err, stopErr, removeErr, networkErr)
		m.setLastError(err)
		return api.SetupResult{}, err
	}

	return result, m.markConfigured()
}

func (a *Activation) apply(ctx context.Context, p *Plan) (result api.SetupResult, err error) {
	m := a.Machine
	if err := m.useDisk(ctx, p.DataDisk); err != nil {
		return result, err
	}

	previous, err := m.previousSettings()
	if err != nil {
		return result, err
	}
	if p.lacksToken() && previous.choice() != p.Role {
		return result, errNoToken
	}

	s, err := m.compose(p, previous)
	if err != nil {
		return result, err
	}
	if err := m.apply(ctx, s); err != nil {
		return result, err
	}
	if err := m.createStandbyDir(); err != nil {
		return result, err
	}
	if err := a.switchAddresses(ctx, p); err != nil {
		return result, err
	}

	m.awaitTimeServers(ctx, s)
	result.Hostname = s.Hostname

	for _, role := range s.startOrder() {
		if err := a.startRole(ctx, p, s, role); err != nil {
			return result, err
		}
	}

	if p.Role == api.ApplianceStandby {
		result.JoinToken, err = m.finishStandby(ctx, s)
		if err != nil && previous.choice() != p.Role { // an established cluster may lack its majority at present
			return result, err
		}
	}

	for _, role := range s.startOrder() {
		console, err := m.openConsole(ctx, p, role)
		if err != nil {
			return result, err
		}
		result.Consoles = append(result.Consoles, console)
	}

	if err := m.saveSettings(s); err != nil {
		return result, err
	}
	return result, m.saveDataDiskID(ctx)
}

// previousSettings returns the saved settings, or ones without roles. It keeps unreadable settings
// under another name.
func (m *Machine) previousSettings() (*Settings, error) {
	s, err := m.savedSettings()
	if errors.Is(err, ErrSettings) {
		s, err = nil, m.setAside()
	}
	if s == nil {
		s = &Settings{Instance: manualInstance}
	}
	return s, err
}

func (a *Activation) startRole(ctx context.Context, p *Plan, s *Settings, role string) error {
	m := a.Machine
	err := m.adoptWebCertificate(a.WebDir, role)
	if err == nil {
		err = a.enrol(ctx, p, s, role)
	}
	ownErr := m.ownIdentityFiles(role)
	if err := errors.Join(err, ownErr); err != nil {
		return err
	}
	if err := m.writeRoleConfigs(s); err != nil {
		return err
	}
	a.ReleasePort()
	return m.awaitRoles(ctx, "restart", role)
}

// finishStandby does what weir setup standby does once the services run, and returns the token for
// the other site.
func (m *Machine) finishStandby(ctx context.Context, s *Settings) (*api.JoinToken, error) {
	node, nodeErr := m.member(s, roleProvider)
	gateway, gatewayErr := m.member(s, roleGateway)
	if err := errors.Join(nodeErr, gatewayErr); err != nil {
		return nil, err
	}
	if err := setup.PrepareSite(ctx, node.Config.Data, node.Config.Name, gateway.Config.Name); err != nil {
		return nil, err
	}

	token, err := setup.GatewayToken(ctx, node.Config.Data, enroll.NewGateways)
	if err != nil {
		return nil, err
	}
	return &token, nil
}

// openConsole sets the admin's password at a running role.
func (m *Machine) openConsole(ctx context.Context, p *Plan, role string) (api.SetupConsole, error) {
	console := api.SetupConsole{Service: role}
	running, err := runfile.InDir(m.DataDir(role))
	if err != nil {
		return console, err
	}

	page := consoleURL(running, p.origin.name())
	if p.Moves() {
		page = consoleURL(running, p.Address)
	} else if page.Port() == m.Ports.Admin { // the client may use a forwarded port
		page.Host = p.origin.Host
	}

	console.URL = page.String()

	err = m.atRole(role, func(daemon *client.Client) error {
		if err := setPassword(ctx, daemon, AdminUser, p.Password); err != nil || !p.APITokens {
			return err
		}
		token, err := daemon.CreateToken(ctx, api.TokenCreate{Name: "setup-" + strings.ToLower(rand.Text()[:6]), Role: adminRole})
		console.APIToken = token.Secret
		return err
	})
	return console, err
}

// consoleURL returns the address of a daemon's pages. host takes the place of a wildcard address.
func consoleURL(running runfile.Daemon, host string) *url.URL {
	page := &url.URL{Scheme: "https", Host: running.Addresses.Admin, Path: "/"}
	if net.ParseIP(page.Hostname()).IsUnspecified() {
		page.Host = net.JoinHostPort(host, page.Port())
	}
	if len(running.Certificate) == 0 {
		page.Scheme = "http"
	}
	return page
}
