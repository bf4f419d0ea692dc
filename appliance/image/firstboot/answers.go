package firstboot

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// DefaultRoles is the configuration suggested during setup: gateway and provider in one process, listening on all
// addresses.
const DefaultRoles = `up:
  nbd: 0.0.0.0:10809
  iscsi: 0.0.0.0:3260
  admin: 0.0.0.0:8480
`

// Answers holds the input from the console or the setup form. Address, Gateway and DNS are empty for DHCP. Roles is the
// YAML configuration of each role, as in a seed.
type Answers struct {
	Hostname, Address, Gateway string
	DNS                        []string
	Format                     bool
	Roles                      string
}

// FromAnswers converts answers to Settings and validates them.
func FromAnswers(a Answers) (Settings, error) {
	s := Settings{Instance: "by hand", Hostname: strings.TrimSpace(a.Hostname), FormatDataDisk: a.Format}
	if err := yaml.Unmarshal([]byte(a.Roles), &s.Roles); err != nil {
		return s, fmt.Errorf("%w: roles: %w", ErrSeed, err)
	}
	s.Network = NetworkOf(a.Address, a.Gateway, a.DNS)
	return s, s.check()
}

// NetworkOf returns a static network configuration, or nil for DHCP if address is empty.
func NetworkOf(address, gateway string, dns []string) *Network {
	if strings.TrimSpace(address) == "" {
		return nil
	}
	return &Network{Address: strings.TrimSpace(address), Gateway: strings.TrimSpace(gateway), DNS: dns}
}
