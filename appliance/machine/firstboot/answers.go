package firstboot

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"
)

// DefaultRoles are the roles that a person is offered: gateway and provider in one, reached by everybody.
const DefaultRoles = `up:
  nbd: 0.0.0.0:10809
  iscsi: 0.0.0.0:3260
  admin: 0.0.0.0:8480
`

// Answers are what a person says at the console or in a form. Address, Gateway and DNS are empty for DHCP; Roles is the
// configuration of each role, as a seed has it.
type Answers struct {
	Hostname, Address, Gateway string
	DNS                        []string
	Format                     bool
	Roles                      string
}

// FromAnswers makes settings of answers, and checks them.
func FromAnswers(a Answers) (Settings, error) {
	s := Settings{Instance: "by hand", Hostname: strings.TrimSpace(a.Hostname), FormatDataDisk: a.Format}
	if err := yaml.Unmarshal([]byte(a.Roles), &s.Roles); err != nil {
		return s, fmt.Errorf("%w: roles: %w", ErrSeed, err)
	}
	s.Network = NetworkOf(a.Address, a.Gateway, a.DNS)
	return s, s.check()
}

// NetworkOf makes network settings of answers; nil, which is DHCP, when there is no address.
func NetworkOf(address, gateway string, dns []string) *Network {
	if strings.TrimSpace(address) == "" {
		return nil
	}
	return &Network{Address: strings.TrimSpace(address), Gateway: strings.TrimSpace(gateway), DNS: dns}
}
