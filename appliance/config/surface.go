package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// Surface is how others reach the admin port.
type Surface struct {
	AdminTLSCert string `yaml:"admin_tls_cert"` // PEM file with the certificate of the admin port and what leads to its authority
	AdminTLSKey  string `yaml:"admin_tls_key"`  // PEM file
	OIDC         *OIDC  `yaml:"oidc"`           // provider of identities that people log in by; nil without

	Proxies []string `yaml:"proxies"` // addresses and networks of reverse proxies before the admin port
}

// ProxyNetworks returns Proxies as networks.
func (s *Surface) ProxyNetworks() ([]netip.Prefix, error) {
	var out []netip.Prefix
	for _, entry := range s.Proxies {
		n, err := netip.ParsePrefix(entry)
		if a, notOne := netip.ParseAddr(entry); notOne == nil {
			n, err = a.Unmap().Prefix(a.Unmap().BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("proxies: %q is neither an address nor a network such as 10.0.0.0/24", entry)
		}
		out = append(out, n)
	}
	return out, nil
}

// OIDC is a provider of identities by OpenID Connect.
type OIDC struct {
	Name             string              `yaml:"name"`               // for people, on the login page
	Issuer           string              `yaml:"issuer"`             // URL
	ClientID         string              `yaml:"client_id"`          // of Weir, at the provider
	ClientSecretFile string              `yaml:"client_secret_file"` // empty for a public client
	RedirectURL      string              `yaml:"redirect_url"`       // URL of this system and /login/sso/callback; empty: as the browser names it
	Scopes           []string            `yaml:"scopes"`             // empty: openid, profile, email
	NameClaim        string              `yaml:"name_claim"`         // empty: preferred_username
	GroupsClaim      string              `yaml:"groups_claim"`       // empty: groups
	CA               string              `yaml:"ca"`                 // PEM file with the authority of the provider; empty: those that the machine trusts
	Roles            map[string][]string `yaml:"roles"`              // viewer, operator, admin: groups
}

// checkSurface looks at all that concerns the admin port beside its address.
func (c *Config) checkSurface() error {
	_, err := c.ProxyNetworks()
	errs := []error{in(err, "proxies")}
	if (c.AdminTLSCert == "") != (c.AdminTLSKey == "") {
		errs = append(errs, in(errors.New("admin TLS: certificate and key go together: give both files, or neither for one that Weir makes"), "admin_tls_cert", "admin_tls_key"))
	}
	if c.AdminTLS == Off && c.AdminTLSCert != "" {
		errs = append(errs, in(errors.New("admin TLS is off and a certificate for it is named: give --admin-tls on, or auto"), "admin_tls"))
	}
	if c.OIDC != nil {
		errs = append(errs, in(c.OIDC.check(), "oidc"))
	}
	return all(errs...)
}

// check looks at what can be seen without asking the provider.
func (o *OIDC) check() error {
	var errs []error
	if o.Issuer == "" || o.ClientID == "" {
		errs = append(errs, errors.New("oidc: issuer and client_id are required"))
	}
	groups := 0
	for role, list := range o.Roles {
		if !slices.Contains([]string{"viewer", "operator", "admin"}, role) {
			errs = append(errs, in(fmt.Errorf("oidc: role %q is none of viewer, operator, admin", role), below("roles", role)))
		}
		groups += len(list)
	}
	if groups == 0 {
		errs = append(errs, in(errors.New("oidc: roles names no group: nobody could log in"), "roles"))
	}
	return all(errs...)
}
