package firstboot

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/image/slots"
)

// ErrSeed means that a seed or the saved settings are invalid.
var ErrSeed = errors.New("settings of the appliance")

// Roles lists the roles that an appliance can run. "up" is gateway and provider in one process.
var Roles = []string{"up", "gateway", "provider"}

// Settings is the configuration of an appliance.
type Settings struct {
	Instance       string               `yaml:"instance"` // instance ID of the seed that they came from
	Hostname       string               `yaml:"hostname,omitempty"`
	FormatDataDisk bool                 `yaml:"format_data_disk,omitempty"` // allows formatting an empty disk
	Network        *Network             `yaml:"network,omitempty"`          // nil: DHCP
	NTP            []string             `yaml:"ntp,omitempty"`              // time servers in addition to those from DHCP
	Roles          map[string]yaml.Node `yaml:"roles"`                      // configuration of each role that runs here
	Files          map[string]string    `yaml:"files,omitempty"`            // content by path below /etc/weir, such as certificates
	UpdateKeys     []string             `yaml:"update_keys,omitempty"`      // public keys trusted to sign updates

	backups map[string][]byte // configuration backups from the seed, by role; not saved
}

// Network is a static network configuration.
type Network struct {
	Address string   `yaml:"address"` // in CIDR notation
	Gateway string   `yaml:"gateway,omitempty"`
	DNS     []string `yaml:"dns,omitempty"`
}

// seedBytesMax bounds each file of a seed.
const seedBytesMax = 4 << 20

// ParseSeed parses the two files of a seed. It ignores top-level keys in user-data other than hostname and weir, which
// belong to other software. An unknown key below weir is an error.
func ParseSeed(userData, metaData []byte) (Settings, error) {
	var meta struct {
		Instance string `yaml:"instance-id"`
		Hostname string `yaml:"local-hostname"`
	}
	var user struct {
		Hostname string    `yaml:"hostname"`
		Weir     yaml.Node `yaml:"weir"`
	}
	if len(userData) > seedBytesMax || len(metaData) > seedBytesMax {
		return Settings{}, fmt.Errorf("%w: a file of the seed is larger than %d bytes", ErrSeed, seedBytesMax)
	}
	if err := yaml.Unmarshal(metaData, &meta); err != nil {
		return Settings{}, fmt.Errorf("%w: meta-data: %w", ErrSeed, explain(metaData, err))
	}
	if err := yaml.Unmarshal(userData, &user); err != nil {
		return Settings{}, fmt.Errorf("%w: user-data: %w", ErrSeed, explain(userData, err))
	}
	if user.Weir.Kind != yaml.MappingNode {
		return Settings{}, fmt.Errorf("%w: user-data has no key weir", ErrSeed)
	}
	b, err := yaml.Marshal(&user.Weir)
	if err != nil {
		return Settings{}, fmt.Errorf("%w: %w", ErrSeed, err)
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

// explain returns the syntax error of b as package strict reports it, with its line and likely cause, or else err.
func explain(b []byte, err error) error {
	_, syntax := strict.Parse(b)
	return cmp.Or(syntax, err)
}

// decode reads settings; a key that is not known is an error.
func decode(b []byte) (Settings, error) {
	var s Settings
	if err := strict.Decode(b, &s); err != nil {
		return s, fmt.Errorf("%w: %w", ErrSeed, err)
	}
	return s, nil
}

// Parse reads settings as Encode writes them.
func Parse(b []byte) (Settings, error) {
	s, err := decode(b)
	if err != nil {
		return s, err
	}
	return s, s.check()
}

// Encode returns the settings in their stored form.
func (s *Settings) Encode() ([]byte, error) { return yaml.Marshal(s) }

var hostname = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9.-]{0,62}[a-zA-Z0-9])?$`)

func (s *Settings) check() error {
	switch {
	case s.Hostname != "" && !hostname.MatchString(s.Hostname):
		return fmt.Errorf("%w: hostname %q: want up to 64 of a-z, 0-9, dot and dash", ErrSeed, s.Hostname)
	case len(s.Roles) == 0:
		return fmt.Errorf("%w: no role is given, want one of %s", ErrSeed, strings.Join(Roles, ", "))
	}
	for name, node := range s.Roles {
		if !slices.Contains(Roles, name) {
			return fmt.Errorf("%w: role %q must be one of %s", ErrSeed, name, strings.Join(Roles, ", "))
		}
		if node.Kind != yaml.MappingNode && node.Tag != "!!null" {
			return fmt.Errorf("%w: role %s: want its configuration", ErrSeed, name)
		}
	}
	if _, both := s.Roles["up"]; both && len(s.Roles) > 1 {
		return fmt.Errorf("%w: role up is a gateway and a provider together; remove the other roles", ErrSeed)
	}
	for name := range s.Files {
		if !filepath.IsLocal(name) || filepath.Clean(name) != name {
			return fmt.Errorf("%w: file %q is not below /etc/weir", ErrSeed, name)
		}
	}
	for _, server := range s.NTP {
		if _, err := netip.ParseAddr(server); err != nil && !hostname.MatchString(server) {
			return fmt.Errorf("%w: ntp: %q is neither a name nor an address", ErrSeed, server)
		}
	}
	for _, k := range s.UpdateKeys {
		if _, err := slots.ParseKey(k); err != nil {
			return fmt.Errorf("%w: update_keys: %w", ErrSeed, err)
		}
	}
	if s.Network != nil {
		return s.Network.check()
	}
	return nil
}

// same reports whether two settings have the same encoding.
func (s *Settings) same(other *Settings) bool {
	a, aerr := s.Encode()
	b, berr := other.Encode()
	return aerr == nil && berr == nil && bytes.Equal(a, b)
}

func (n *Network) check() error {
	if _, err := netip.ParsePrefix(n.Address); err != nil {
		return fmt.Errorf("%w: network address %q: want one like 10.0.0.5/24", ErrSeed, n.Address)
	}
	others := slices.Clone(n.DNS)
	if n.Gateway != "" {
		others = append(others, n.Gateway)
	}
	for _, a := range others {
		if _, err := netip.ParseAddr(a); err != nil {
			return fmt.Errorf("%w: network: %w", ErrSeed, err)
		}
	}
	return nil
}

// unit returns the configuration for systemd-networkd (systemd.network(5)), including the time servers. A nil n selects
// DHCP.
func (n *Network) unit(ntp []string) string {
	var b strings.Builder
	b.WriteString("[Match]\nType=ether\n\n[Network]\n")
	for _, server := range ntp {
		fmt.Fprintf(&b, "NTP=%s\n", server)
	}
	if n == nil {
		b.WriteString("DHCP=yes\n\n[DHCPv4]\nClientIdentifier=mac\n") // the machine ID changes at every boot
		return b.String()
	}
	fmt.Fprintf(&b, "Address=%s\n", n.Address)
	if n.Gateway != "" {
		fmt.Fprintf(&b, "Gateway=%s\n", n.Gateway)
	}
	for _, d := range n.DNS {
		fmt.Fprintf(&b, "DNS=%s\n", d)
	}
	return b.String()
}
