package firstboot

import (
	"cmp"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/intercept/durable"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/raftstore/disk"
)

// manualInstance is the instance ID of settings that did not come from boot settings.
const manualInstance = "by hand"

// Ports are the TCP ports that a set-up gives to the roles.
type Ports struct {
	Admin, StandbyGatewayAdmin, Node, NBD, ISCSI string
}

// DefaultPorts are the ports of the image.
var DefaultPorts = Ports{Admin: "8480", StandbyGatewayAdmin: "8479", Node: "8481", NBD: "10809", ISCSI: "3260"}

// servicesOf lists the keys of Settings.Roles for each choice in the form, sorted.
var servicesOf = map[api.ApplianceRole][]string{
	api.ApplianceStandby: {roleGateway, roleProvider},
	api.ApplianceGateway: {roleGateway},
	api.ApplianceNode:    {roleProvider},
	api.ApplianceTrial:   {roleUp},
}

// choice returns the choice in the form that has the same services as s, or "" if s has none.
func (s *Settings) choice() api.ApplianceRole {
	for choice, services := range servicesOf {
		if slices.Equal(services, s.roles()) {
			return choice
		}
	}
	return ""
}

// standbyDir is the directory for standby disks that are files.
func (m *Machine) standbyDir() string { return filepath.Join(m.data(), "standby") }

func (m *Machine) createStandbyDir() error {
	if err := (durable.Files{}).MkdirAll(m.standbyDir()); err != nil {
		return err
	}
	return m.Own(m.standbyDir())
}

// everywhere returns a listen address for all cards. It includes IPv6 only if the client of the
// set-up needs that.
func (p *Plan) everywhere(port string) *yaml.Node {
	if strings.Contains(p.Address, ":") {
		return scalar(":" + port)
	}
	return scalar("0.0.0.0:" + port)
}

// TrialSettings returns the default settings for a gateway and a node in one process.
func (m *Machine) TrialSettings() Settings {
	s := Settings{Instance: manualInstance, Roles: map[string]yaml.Node{}}
	m.setDefaults(&s, roleUp, &Plan{SetupRequest: api.SetupRequest{Role: api.ApplianceTrial}})
	return s
}

func (m *Machine) adminPort(role string, choice api.ApplianceRole) string {
	if role == roleGateway && choice == api.ApplianceStandby {
		return m.Ports.StandbyGatewayAdmin
	}
	return m.Ports.Admin
}

func (m *Machine) setDefaults(s *Settings, role string, p *Plan) {
	s.setKey(role, "admin", p.everywhere(m.adminPort(role, p.Role)))
	if role == roleProvider {
		s.setKey(role, "listen", p.everywhere(m.Ports.Node))
		return
	}
	nbd := p.everywhere(m.Ports.NBD)
	if p.Role == api.ApplianceStandby { // NBD has no secrets
		nbd = scalar(config.Off)
	}
	s.setKey(role, "iscsi", p.everywhere(m.Ports.ISCSI))
	s.setKey(role, "nbd", nbd)
}

// generatedName is the same at each attempt, because the cluster repeats a lost reply to a join
// only for the same name.
func (m *Machine) generatedName(choice api.ApplianceRole) string {
	cards := m.Cards()
	if len(cards) == 0 {
		return string(choice)
	}
	digits := strings.ReplaceAll(cards[0].MAC, ":", "")
	return string(choice) + "-" + digits[max(len(digits)-4, 0):]
}

// compose returns the settings for a plan. Services that the previous settings also have keep all
// keys that the plan does not concern.
func (m *Machine) compose(p *Plan, previous *Settings) (*Settings, error) {
	s := previous.clone()
	s.Hostname = cmp.Or(p.Hostname, previous.Hostname, m.generatedName(p.Role))
	if p.TimeServers != nil {
		s.NTP = p.TimeServers
	}

	s.Roles = map[string]yaml.Node{}

	for _, role := range servicesOf[p.Role] {
		if node, exists := previous.Roles[role]; exists && !p.ResetSettings {
			s.Roles[role] = node
			continue
		}
		m.setDefaults(s, role, p)
		if role != roleGateway {
			s.setKey(role, "disk_places", sequence(disk.WholeDisks, m.standbyDir()))
		}
	}

	if err := m.setCards(s, p.Cards); err != nil {
		return nil, err
	}

	for _, role := range s.roles() {
		cfg, err := m.configOf(s, role)
		if err != nil {
			return nil, refuse("reset_settings", "the previous settings are invalid, and have to be reset: %w", err)
		}
		if previous.choice() != p.Role || !hasConsole(cfg) {
			s.setKey(role, "admin", p.everywhere(m.adminPort(role, p.Role)))
		}
		if hosts := p.withHosts(cfg.Hosts); len(hosts) > 0 {
			s.setKey(role, "hosts", sequence(hosts...))
		}

		if role == roleProvider {
			_, port, _ := net.SplitHostPort(cfg.Listen)
			host, port, _ := net.SplitHostPort(withPort(cmp.Or(p.Advertise, p.Address), port))
			host = cmp.Or(m.movedAddresses(p.Cards)[host], host) // the form proposes the previous address
			s.setKey(role, "advertise", scalar(net.JoinHostPort(host, port)))
		}
	}

	return s, s.check()
}

// withHosts adds the DNS name that the browser uses, which the daemon would refuse otherwise. It
// also adds a static address, because the daemon starts while the appliance still has its previous
// address, and must not build links with that one.
func (p *Plan) withHosts(hosts []string) []string {
	name := p.origin.name()
	if hostname.MatchString(name) && net.ParseIP(name) == nil && !slices.Contains(hosts, name) {
		hosts = append(hosts, name)
	}
	if hasStatic(p.Cards, p.Address) && !slices.Contains(hosts, p.Address) {
		hosts = append(hosts, p.Address)
	}
	return hosts
}

func withPort(address, port string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), port)
}
