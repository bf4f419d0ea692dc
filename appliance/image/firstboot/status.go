package firstboot

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/setup/service"
)

const (
	invitationPath = "run/weir/welcome"
	statusTimeout  = 5 * time.Second
)

// Invitation holds what a user needs to open the set-up page.
type Invitation struct {
	Code, Fingerprint string
}

// Status is the content of the appliance's screen.
type Status struct {
	Hostname    string
	Cards       []api.NetworkCard
	Configured  bool
	HasSettings bool     // the data disk has saved settings
	SetupLinks  []string // one for each card with an address, while the set-up page is served
	Fingerprint string   // of the set-up page's certificate, or else of the first service's
	Services    []ServiceStatus
	LastError   string
}

// ServiceStatus describes the daemon of one role.
type ServiceStatus struct {
	Name, State, Reason, URL string
	NoUsers                  bool

	fingerprint string
}

// Invite has the console show the link to the set-up page. The link stays out of the log, because
// its holder can take over the appliance.
func (m *Machine) Invite(in Invitation) error {
	text, err := json.Marshal(in)
	if err != nil {
		return err
	}
	return m.writeRunFile(invitationPath, text)
}

func (m *Machine) setupLinks(code string) (links []string) {
	for _, address := range m.OwnAddresses() {
		links = append(links, "https://"+net.JoinHostPort(address, m.Ports.Admin)+"/?token="+code)
	}
	return links
}

// OwnAddresses returns the first address of each card that has one.
func (m *Machine) OwnAddresses() (addresses []string) {
	for _, card := range m.Cards() {
		if len(card.Current) > 0 {
			addresses = append(addresses, card.Current[0])
		}
	}
	return addresses
}

// activeRoles returns the roles that have a configuration file, the node first.
func (m *Machine) activeRoles() []string {
	return inStartOrder(func(role string) bool { return exists(m.etc(role + ".yaml")) })
}

// Status asks the roles for their state.
func (m *Machine) Status(ctx context.Context) Status {
	status := Status{
		Hostname:    attribute(m.Root, "etc/hostname"),
		Cards:       m.Cards(),
		LastError:   m.LastError(),
		Configured:  m.UnconfiguredReason() == "",
		HasSettings: exists(m.data(), settingsPath),
	}

	if !status.Configured {
		var in Invitation
		if text, err := os.ReadFile(filepath.Join(m.Root, invitationPath)); err == nil && json.Unmarshal(text, &in) == nil {
			status.SetupLinks = m.setupLinks(in.Code)
			status.Fingerprint = in.Fingerprint
		}
		return status
	}

	for _, role := range m.activeRoles() {
		status.Services = append(status.Services, m.serviceStatus(ctx, role))
		status.Fingerprint = status.Services[0].fingerprint
	}

	return status
}

func (m *Machine) serviceStatus(ctx context.Context, role string) ServiceStatus {
	status := ServiceStatus{Name: role}
	_ = m.atRole(role, func(daemon *client.Client) error { // without a response, the state stays empty
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		health, _ := daemon.Health(ctx)
		status.State, status.Reason = health.State, health.Reason
		users, err := daemon.Users(ctx)
		status.NoUsers = err == nil && len(users) == 0
		return err
	})

	if status.State == "" && m.Run(ctx, "systemctl", "is-active", service.Role(role).Unit()) != nil {
		return ServiceStatus{Name: role, State: "not running", Reason: m.exitMessage(ctx, role)}
	}
	if status.State == "" { // its admin port is off, or it is very busy
		status.State = "running"
	}

	running, _ := runfile.InDir(m.DataDir(role))
	if addresses := m.OwnAddresses(); running.Addresses.Admin != "" && len(addresses) > 0 {
		status.URL = consoleURL(running, addresses[0]).String()
	}
	if len(running.Certificate) > 0 {
		status.fingerprint = certs.Fingerprint(running.Certificate)
	}
	return status
}
