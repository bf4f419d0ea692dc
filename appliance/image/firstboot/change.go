package firstboot

import (
	"bytes"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/config"
)

// roleBytesMax limits a role's configuration file, as the daemons do.
const roleBytesMax = 1 << 20

// RoleSettings returns the configuration file of each role, or ErrNoSettings.
func (m *Machine) RoleSettings() (map[string]string, error) {
	s, err := m.currentSettings()
	if err != nil {
		return nil, err
	}

	files := map[string]string{}
	for role := range s.Roles {
		text, err := s.roleFile(role)
		if err != nil {
			return nil, err
		}
		files[role] = string(text)
	}

	return files, nil
}

// CheckRoleSettings returns api.ErrInvalid if ReplaceRoleSettings would refuse text without trying
// it.
func (m *Machine) CheckRoleSettings(role, text string) error {
	s, err := m.currentSettings()
	if err != nil {
		return err
	}
	return m.setRole(s, role, text)
}

func (m *Machine) setRole(s *Settings, role, text string) error {
	if _, runs := s.Roles[role]; !runs {
		return refuse("", "this appliance has no service %q", role)
	}
	if len(text) > roleBytesMax {
		return refuse("", "the settings are larger than %d bytes", roleBytesMax)
	}

	cfg, err := m.parseRole(role, []byte(text))
	if err != nil {
		return err
	}
	if old, _ := m.configOf(s, role); hasConsole(old) && !hasConsole(cfg) {
		return refuse("", "with admin: %s, no browser could reach this service; keep the line admin: %q", cfg.Admin, old.Admin)
	}

	node, err := strict.Parse([]byte(text))
	if err != nil {
		return refuse("", "%w", err)
	}

	s.Roles[role] = *node
	return s.check()
}

// hasConsole reports whether other computers can reach the admin port.
func hasConsole(cfg config.Config) bool {
	host, port, err := net.SplitHostPort(cfg.Admin)
	return err == nil && port != "0" && host != "localhost" && !net.ParseIP(host).IsLoopback()
}

// ReplaceRoleSettings restarts a role with a new configuration file, and saves it durably once the
// role is ready. Otherwise, it restarts the role with its previous settings, and returns
// api.ErrInvalid with the cause. It continues if ctx is cancelled.
func (m *Machine) ReplaceRoleSettings(ctx context.Context, role, text string) error {
	return m.change(ctx, func(s *Settings) error { return m.setRole(s, role, text) })
}

// CheckNetwork returns api.ErrInvalid if ReplaceNetwork would refuse the cards without trying them.
func (m *Machine) CheckNetwork(cards []api.NetworkCard) error {
	_, err := m.resolveCards(cards)
	return err
}

// ReplaceNetwork is like ReplaceRoleSettings, for the network. Cards that are not listed use DHCP.
// A role restarts only if it advertises an address that changes. Before the set-up, the
// configuration is not saved, but the set-up form proposes it.
func (m *Machine) ReplaceNetwork(ctx context.Context, cards []api.NetworkCard) error {
	cards, err := m.resolveCards(cards)
	if err != nil {
		return err
	}
	if m.UnconfiguredReason() != "" {
		return m.setEarlyNetwork(ctx, cards)
	}
	return m.change(ctx, func(s *Settings) error { return m.setCards(s, cards) })
}

func (m *Machine) setEarlyNetwork(ctx context.Context, cards []api.NetworkCard) error {
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()
	text, err := yaml.Marshal(cards)
	if err != nil {
		return err
	}
	old, next := m.networkSettings(), &Settings{Cards: cards}
	if err := m.writeRunFile(earlyCardsPath, text); err != nil {
		return err
	}
	if err := m.writeNetwork(next); err != nil {
		return err
	}

	return m.reloadNetwork(ctx, old, next)
}

// setCards changes the network in s, together with the addresses that the roles advertise.
func (m *Machine) setCards(s *Settings, cards []api.NetworkCard) error {
	s.Network, s.Cards = nil, cards

	moved := m.movedAddresses(cards)
	for _, role := range s.roles() {
		cfg, _ := m.configOf(s, role) // a faulty role must not prevent a change of the network
		for _, listener := range listenAddresses(cfg) {
			host, _, _ := net.SplitHostPort(listener)
			if _, moves := moved[host]; moves && !net.ParseIP(host).IsLoopback() {
				return refuse("cards", "the service weir-%s listens at %s; first change that address to 0.0.0.0 in its settings", role, listener)
			}
		}

		host, port, _ := net.SplitHostPort(cfg.Advertise)
		if to, moves := moved[host]; moves {
			s.setKey(role, "advertise", scalar(net.JoinHostPort(to, port))) // without a host, the node chooses one of its addresses
		}

		var hosts []string
		for _, host := range cfg.Hosts {
			if to, moves := moved[host]; !moves {
				hosts = append(hosts, host)
			} else if to != "" {
				hosts = append(hosts, to)
			}
		}

		if !slices.Equal(hosts, cfg.Hosts) {
			s.setKey(role, "hosts", sequence(hosts...))
		}
	}

	return nil
}

func listenAddresses(cfg config.Config) []string {
	addresses := []string{cfg.Admin, cfg.Listen}
	for _, list := range []string{cfg.NBD, cfg.ISCSI, cfg.ServeNBD, cfg.ServeISCSI} {
		listeners, _ := config.ParseListeners(list) // an invalid list opens no port
		for _, l := range listeners {
			addresses = append(addresses, l.String())
		}
	}
	return addresses
}

// movedAddresses maps each present address that the configuration removes to the card's next one,
// or to "" for DHCP.
func (m *Machine) movedAddresses(cards []api.NetworkCard) map[string]string {
	moved := map[string]string{}
	for _, card := range m.Cards() {
		next := configurationOf(card, cards)
		if staticIP(next) == staticIP(card) {
			continue
		}
		for _, address := range card.Current {
			moved[address] = staticIP(next)
		}
	}

	for _, card := range cards {
		delete(moved, staticIP(card))
	}

	return moved
}

// change edits the saved settings. They are saved last, so that a power cut returns to the previous
// ones.
func (m *Machine) change(ctx context.Context, edit func(*Settings) error) error {
	ctx = context.WithoutCancel(ctx)
	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()

	old, err := m.currentSettings()
	if err != nil {
		return err
	}

	next := old.clone()
	if err := edit(next); err != nil {
		return err
	}

	err = m.switchSettings(ctx, old, next)
	if err == nil {
		err = m.saveSettings(next)
	}
	if err != nil {
		err = withPrevious(err, m.switchSettings(ctx, next, old))
	}

	m.setLastError(err)
	return err
}

// switchSettings applies settings with the same roles to a running appliance, and restarts the
// roles whose files differ.
func (m *Machine) switchSettings(ctx context.Context, from, to *Settings) error {
	changed := slices.DeleteFunc(to.startOrder(), func(role string) bool {
		before, _ := from.roleFile(role) // writeRoleConfigs has reported any error
		after, _ := to.roleFile(role)
		return bytes.Equal(before, after)
	})
	// systemd keeps restarting a role that has failed. It would start with the new file, and then
	// be interrupted again.
	if err := m.stopRoles(ctx, changed...); err != nil {
		return err
	}

	// A rollback also comes here, so each part is tried, and the stopped roles always restart.
	rolesErr := m.writeRoleConfigs(to)
	networkErr := m.writeNetwork(to)
	reloadErr := m.reloadNetwork(ctx, from, to)
	clockErr := m.applyTimeServers(ctx, to)
	err := errors.Join(rolesErr, networkErr, reloadErr, clockErr)
	restartErr := m.awaitRoles(ctx, "restart", changed...)
	return errors.Join(err, restartErr)
}

// reloadNetwork puts the written network files into effect.
func (m *Machine) reloadNetwork(ctx context.Context, from, to *Settings) error {
	err := m.Run(ctx, "networkctl", "reload")
	for _, card := range m.Cards() {
		before := configurationOf(card, m.bindCards(from.Cards))
		after := configurationOf(card, m.bindCards(to.Cards))
		if before.MTU != 0 && after.MTU == 0 { // networkd would keep the old value
			mtuErr := m.Run(ctx, "ip", "link", "set", "dev", card.Name, "mtu", strconv.Itoa(mtuDefault))
			err = errors.Join(err, mtuErr)
		}
		if before.Address != "" && after.Address == "" { // a node chooses its address when it starts
			m.awaitCard(ctx, card.Name)
		}
	}

	return err
}
