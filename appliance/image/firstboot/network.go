package firstboot

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
)

const (
	mtuMin     = 1280 // IPv6 needs this much (RFC 8200 section 5)
	mtuDefault = 1500
	mtuMax     = 9216
	cardsMax   = 64

	// earlyCardsPath holds the network configuration that was entered on the screen while the
	// appliance is not set up.
	earlyCardsPath = "run/weir/cards.yaml"
)

var cardName = regexp.MustCompile(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,14}$`)

// Cards returns the attached network cards, with their configuration and their present addresses.
func (m *Machine) Cards() []api.NetworkCard {
	s := m.networkSettings()
	saved := m.bindCards(s.Cards)
	cards := []api.NetworkCard{}
	for _, attached := range m.attachedCards() {
		card := configurationOf(attached, saved)
		if n := s.Network; n != nil && len(cards) == 0 {
			card = api.NetworkCard{Address: n.Address, Gateway: n.Gateway, DNS: n.DNS}
		}
		card.Name, card.MAC = attached.Name, attached.MAC
		card.Current = m.Addresses(card.Name)
		cards = append(cards, card)
	}

	return cards
}

// networkSettings returns settings with the network configuration that is in effect.
func (m *Machine) networkSettings() *Settings {
	early := &Settings{}
	text, err := os.ReadFile(filepath.Join(m.Root, earlyCardsPath))
	if err == nil && yaml.Unmarshal(text, &early.Cards) == nil {
		return early
	}
	if s, err := m.currentSettings(); err == nil {
		return s
	}
	return early
}

// InterfaceAddresses returns the global unicast addresses of a network interface, those of IPv4
// first.
func InterfaceAddresses(name string) (addresses []string) {
	card, err := net.InterfaceByName(name)
	if err != nil {
		return nil
	}
	all, _ := card.Addrs() // a card that was just removed has none
	for _, a := range all {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			addresses = append(addresses, n.IP.String())
		}
	}
	return addresses
}

// attribute returns the value of a sysfs attribute, or "" if there is none.
func attribute(dir, name string) string {
	b, _ := os.ReadFile(filepath.Join(dir, name))
	return strings.TrimSpace(string(b))
}

// selects reports whether a configuration is meant for an attached card.
func selects(configuration, attached api.NetworkCard) bool {
	if configuration.MAC != "" {
		return canonicalMAC(configuration.MAC) == canonicalMAC(attached.MAC)
	}
	return configuration.Name == attached.Name
}

// configurationOf returns the zero value, which means DHCP, for a card that is not listed.
func configurationOf(attached api.NetworkCard, cards []api.NetworkCard) api.NetworkCard {
	for _, card := range cards {
		if selects(card, attached) {
			return card
		}
	}
	return api.NetworkCard{}
}

// staticIP returns a card's static address without the prefix length, or "" for DHCP.
func staticIP(card api.NetworkCard) string {
	prefix, err := netip.ParsePrefix(card.Address)
	if err != nil {
		return ""
	}
	return prefix.Addr().String()
}

// resolveCards validates a configuration, and binds it to the hardware addresses, because names can
// change when a card is added.
func (m *Machine) resolveCards(cards []api.NetworkCard) ([]api.NetworkCard, error) {
	attached := m.Cards()
	var resolved []api.NetworkCard
	for _, card := range cards {
		i := slices.IndexFunc(attached, func(a api.NetworkCard) bool { return selects(card, a) })
		if i < 0 {
			return nil, refuse("cards", "there is no network card %q", cmp.Or(card.MAC, card.Name))
		}
		card.Name, card.MAC = attached[i].Name, attached[i].MAC
		card.Current = nil
		resolved = append(resolved, card)
	}

	return resolved, checkCards(resolved)
}

// ParseMTU returns 0 for an empty text, and a value that all checks refuse for a text that is not a
// number.
func ParseMTU(text string) int {
	mtu, err := strconv.Atoi(cmp.Or(text, "0"))
	if err != nil {
		return -1
	}
	return mtu
}

func checkCards(cards []api.NetworkCard) error {
	if len(cards) > cardsMax {
		return refuse("cards", "at most %d network cards can be configured", cardsMax)
	}

	for i, card := range cards {
		name := cmp.Or(card.Name, card.MAC)
		if err := checkCard(card); err != nil {
			return refuse("cards", "network card %s: %w", name, err)
		}

		for _, other := range cards[:i] {
			if selects(card, other) {
				return refuse("cards", "network card %s is listed twice", name)
			}
			if card.Address != "" && staticIP(card) == staticIP(other) {
				return refuse("cards", "two network cards have the address %s", staticIP(card))
			}
		}
	}

	return nil
}

func checkCard(card api.NetworkCard) error {
	if _, err := net.ParseMAC(card.MAC); err != nil && card.MAC != "" {
		return fmt.Errorf("%q is not a hardware address", card.MAC)
	}
	if card.MAC == "" && !cardName.MatchString(card.Name) {
		return errors.New("give its name, such as eth0, or its hardware address")
	}
	if card.MTU != 0 && (card.MTU < mtuMin || card.MTU > mtuMax) {
		return fmt.Errorf("the MTU must be a number from %d to %d", mtuMin, mtuMax)
	}

	for _, server := range card.DNS {
		if net.ParseIP(server) == nil {
			return fmt.Errorf("the DNS server %q is not an IP address", server)
		}
	}

	if card.Address == "" {
		if card.Gateway != "" {
			return errors.New("a router can only be given together with a static address")
		}
		return nil
	}

	prefix, err := netip.ParsePrefix(card.Address)
	if err != nil || prefix.Addr().IsUnspecified() || prefix.Addr().IsMulticast() {
		return fmt.Errorf("%q is not an address with a prefix length, such as 10.0.0.5/24", card.Address)
	}
	if card.Gateway == "" {
		return nil
	}

	router, _ := netip.ParseAddr(card.Gateway)
	linkLocal := router.IsLinkLocalUnicast() && router.Zone() == ""
	if !prefix.Contains(router) && !linkLocal {
		return fmt.Errorf("the router %q is not an address in the network %s", card.Gateway, prefix.Masked())
	}
	return nil
}

// networkUnit returns a systemd.network(5) file. A card with neither a name nor a hardware address
// stands for all cards.
func networkUnit(card api.NetworkCard) string {
	var b strings.Builder
	b.WriteString("[Match]\nType=ether\n")

	if card.MAC != "" {
		fmt.Fprintf(&b, "MACAddress=%s\n", card.MAC)
	} else if card.Name != "" {
		fmt.Fprintf(&b, "Name=%s\n", card.Name)
	}

	if card.MTU != 0 {
		fmt.Fprintf(&b, "\n[Link]\nMTUBytes=%d\n", card.MTU)
	}

	b.WriteString("\n[Network]\n")
	if card.Address != "" {
		fmt.Fprintf(&b, "Address=%s\n", card.Address)
	}
	if card.Gateway != "" {
		fmt.Fprintf(&b, "Gateway=%s\n", card.Gateway)
	}

	for _, server := range card.DNS {
		fmt.Fprintf(&b, "DNS=%s\n", server)
	}

	if card.Address == "" {
		b.WriteString("DHCP=yes\n\n[DHCPv4]\nClientIdentifier=mac\n") // the machine ID changes at every boot
	}
	return b.String()
}

// writeNetwork writes the files of systemd-networkd. It does not touch unchanged files, because a
// reload would interrupt their cards.
func (m *Machine) writeNetwork(s *Settings) error {
	var others api.NetworkCard
	if n := s.Network; n != nil {
		others = api.NetworkCard{Address: n.Address, Gateway: n.Gateway, DNS: n.DNS}
	}

	dir := filepath.Join(m.Root, "etc/systemd/network")
	units := map[string]string{filepath.Join(dir, "10-weir.network"): networkUnit(others)}
	for _, card := range m.bindCards(s.Cards) {
		if hasSettings(card) {
			id := strings.ReplaceAll(cmp.Or(card.MAC, card.Name), ":", "")
			units[filepath.Join(dir, "09-weir-"+id+".network")] = networkUnit(card)
		}
	}

	err := os.MkdirAll(dir, 0o755)
	existing, _ := filepath.Glob(filepath.Join(dir, "09-weir-*.network"))
	for _, path := range existing {
		if units[path] == "" {
			err = errors.Join(err, os.Remove(path))
		}
	}

	for path, unit := range units {
		if old, _ := os.ReadFile(path); string(old) != unit {
			writeErr := os.WriteFile(path, []byte(unit), 0o644)
			if writeErr == nil {
				writeErr = os.Chmod(path, 0o644) // networkd is not root
			}
			err = errors.Join(err, writeErr)
		}
	}

	return err
}
