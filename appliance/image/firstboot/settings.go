package firstboot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/image/slots"
)

// ErrSettings means that the boot settings or the saved settings are invalid.
var ErrSettings = errors.New("settings of the appliance")

// Roles lists the roles that an appliance can run. "up" is gateway and provider in one process.
var Roles = []string{roleUp, roleGateway, roleProvider}

// Settings is the configuration of an appliance.
type Settings struct {
	Instance       string               `yaml:"instance"` // instance ID of the boot settings that they came from
	Hostname       string               `yaml:"hostname,omitempty"`
	FormatDataDisk bool                 `yaml:"format_data_disk,omitempty"` // allows formatting an empty disk
	Network        *Network             `yaml:"network,omitempty"`          // of all cards; nil: DHCP
	Cards          []api.NetworkCard    `yaml:"cards,omitempty"`            // instead of Network
	NTP            []string             `yaml:"ntp,omitempty"`              // time servers in addition to those from DHCP
	Roles          map[string]yaml.Node `yaml:"roles"`                      // configuration of each role that runs here
	Files          map[string]string    `yaml:"files,omitempty"`            // content by path below /etc/weir, such as certificates
	UpdateKeys     []string             `yaml:"update_keys,omitempty"`      // public keys trusted to sign updates

	backups map[string][]byte // configuration backups from the boot settings, by role; not saved
}

// Network is a static network configuration.
type Network struct {
	Address string   `yaml:"address"` // in CIDR notation
	Gateway string   `yaml:"gateway,omitempty"`
	DNS     []string `yaml:"dns,omitempty"`
}

// bootFileBytesMax bounds each file of the boot settings.
const bootFileBytesMax = 4 << 20

// ParseBootSettings parses the two files of the boot settings. It ignores top-level keys in
// user-data other than hostname and weir, which belong to other software. An unknown key below weir
// is an error.
func ParseBootSettings(userData, metaData []byte) (Settings, error) {
	var meta struct {
		Instance string `yaml:"instance-id"`
		Hostname string `yaml:"local-hostname"`
	}

	var user struct {
		Hostname string    `yaml:"hostname"`
		Weir     yaml.Node `yaml:"weir"`
	}

	if len(userData) > bootFileBytesMax || len(metaData) > bootFileBytesMax {
		return Settings{}, fmt.Errorf("%w: a file of the boot settings is larger than %d bytes", ErrSettings, bootFileBytesMax)
	}
	if err := yaml.Unmarshal(metaData, &meta); err != nil {
		return Settings{}, fmt.Errorf("%w: meta-data: %w", ErrSettings, explain(metaData, err))
	}
	if err := yaml.Unmarshal(userData, &user); err != nil {
		return Settings{}, fmt.Errorf("%w: user-data: %w", ErrSettings, explain(userData, err))
	}
	if user.Weir.Kind != yaml.MappingNode {
		return Settings{}, fmt.Errorf("%w: user-data has no key weir", ErrSettings)
	}

	b, err := yaml.Marshal(&user.Weir)
	if err != nil {
		return Settings{}, fmt.Errorf("%w: %w", ErrSettings, err)
	}

	s, err := decode(b)
	if err != nil {
		return s, err
	}

	s.Instance = meta.Instance
	for _, name := range []string{meta.Hostname, user.Hostname} {
		if name != "" {
			s.Hostname = name
		}
	}

	return s, s.check()
}

// explain returns the syntax error of b as package strict reports it, with its line and likely
// cause, or else err.
func explain(b []byte, err error) error {
	_, syntax := strict.Parse(b)
	return cmp.Or(syntax, err)
}

// decode reads settings; a key that is not known is an error.
func decode(b []byte) (Settings, error) {
	var s Settings
	if err := strict.Decode(b, &s); err != nil {
		return s, fmt.Errorf("%w: %w", ErrSettings, err)
	}
	return s, nil
}

// cardsFile is the entry of Files in which the saved settings keep Cards.
const cardsFile = "appliance-network-cards.yaml"

// Parse reads settings as Encode writes them.
func Parse(b []byte) (Settings, error) {
	s, err := decode(b)
	if err != nil {
		return s, err
	}

	if text, found := s.Files[cardsFile]; found {
		delete(s.Files, cardsFile)
		var cards []api.NetworkCard
		if err := yaml.Unmarshal([]byte(text), &cards); err != nil {
			return s, fmt.Errorf("%w: %s: %w", ErrSettings, cardsFile, err)
		}
		if reflect.DeepEqual(s.Network, mainNetwork(cards)) { // otherwise, an earlier release has changed the network since
			s.Network, s.Cards = nil, cards
		}
	}

	return s, s.check()
}

// Encode returns the settings in their stored form.
func (s *Settings) Encode() ([]byte, error) {
	if len(s.Cards) == 0 {
		return yaml.Marshal(s)
	}

	cards, err := yaml.Marshal(s.Cards)
	if err != nil {
		return nil, err
	}

	stored := *s
	stored.Network, stored.Cards = mainNetwork(s.Cards), nil
	stored.Files = map[string]string{cardsFile: string(cards)}
	maps.Copy(stored.Files, s.Files)
	return yaml.Marshal(&stored)
}

// mainNetwork returns the configuration of the card with the default router, or else that of the
// first card.
func mainNetwork(cards []api.NetworkCard) *Network {
	if len(cards) == 0 {
		return nil
	}
	i := slices.IndexFunc(cards, func(card api.NetworkCard) bool { return card.Gateway != "" })
	card := cards[max(i, 0)]
	if card.Address == "" {
		return nil
	}
	return &Network{Address: card.Address, Gateway: card.Gateway, DNS: card.DNS}
}

// clone returns a copy whose roles and network can be replaced.
func (s *Settings) clone() *Settings {
	c := *s
	c.Roles = maps.Clone(s.Roles)
	return &c
}

var hostname = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,62}[a-zA-Z0-9])?$`)

func (s *Settings) check() error {
	switch {
	case s.Hostname != "" && !hostname.MatchString(s.Hostname):
		return fmt.Errorf("%w: hostname %q: want up to 64 of a-z, 0-9, dot and dash", ErrSettings, s.Hostname)
	case len(s.Roles) == 0:
		return fmt.Errorf("%w: no role is given, want one of %s", ErrSettings, strings.Join(Roles, ", "))
	}

	for name, node := range s.Roles {
		if !slices.Contains(Roles, name) {
			return fmt.Errorf("%w: role %q must be one of %s", ErrSettings, name, strings.Join(Roles, ", "))
		}
		if node.Kind != yaml.MappingNode && node.Tag != "!!null" {
			return fmt.Errorf("%w: role %s: want its configuration", ErrSettings, name)
		}
	}

	if _, both := s.Roles["up"]; both && len(s.Roles) > 1 {
		return fmt.Errorf("%w: role up is a gateway and a provider together; remove the other roles", ErrSettings)
	}

	for name := range s.Files {
		if !filepath.IsLocal(name) || filepath.Clean(name) != name {
			return fmt.Errorf("%w: file %q is not below /etc/weir", ErrSettings, name)
		}
	}

	for _, server := range s.NTP {
		if _, err := netip.ParseAddr(server); err != nil && !hostname.MatchString(server) {
			return fmt.Errorf("%w: ntp: %q is neither a name nor an address", ErrSettings, server)
		}
	}

	for _, k := range s.UpdateKeys {
		if _, err := slots.ParseKey(k); err != nil {
			return fmt.Errorf("%w: update_keys: %w", ErrSettings, err)
		}
	}

	if _, taken := s.Files[cardsFile]; taken {
		return fmt.Errorf("%w: the file name %s is reserved", ErrSettings, cardsFile)
	}
	if s.Network == nil {
		return checkCards(s.Cards)
	}
	if len(s.Cards) > 0 {
		return fmt.Errorf("%w: give either network or cards", ErrSettings)
	}
	return s.Network.check()
}

// same reports whether two settings have the same encoding.
func (s *Settings) same(other *Settings) bool {
	a, aerr := s.Encode()
	b, berr := other.Encode()
	return aerr == nil && berr == nil && bytes.Equal(a, b)
}

func (n *Network) check() error {
	if _, err := netip.ParsePrefix(n.Address); err != nil {
		return fmt.Errorf("%w: network address %q: want one like 10.0.0.5/24", ErrSettings, n.Address)
	}

	others := slices.Clone(n.DNS)
	if n.Gateway != "" {
		others = append(others, n.Gateway)
	}

	for _, a := range others {
		if _, err := netip.ParseAddr(a); err != nil {
			return fmt.Errorf("%w: network: %w", ErrSettings, err)
		}
	}

	return nil
}
