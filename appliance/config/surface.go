package config

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// Surface holds the admin port's settings for certificates, single sign-on and reverse proxies.
type Surface struct {
	AdminTLSCert string `yaml:"admin_tls_cert"` // PEM file with the admin port's certificate chain
	AdminTLSKey  string `yaml:"admin_tls_key"`  // PEM file
	OIDC         *OIDC  `yaml:"oidc"`           // identity provider for single sign-on; nil: none

	Proxies []string `yaml:"proxies"` // addresses and networks of reverse proxies in front of the admin port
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

// OIDC configures an OpenID Connect identity provider.
type OIDC struct {
	Name             string              `yaml:"name"`               // shown on the login page
	Issuer           string              `yaml:"issuer"`             // URL
	ClientID         string              `yaml:"client_id"`          // Weir's ID at the identity provider
	ClientSecretFile string              `yaml:"client_secret_file"` // empty for a public client
	RedirectURL      string              `yaml:"redirect_url"`       // this system's URL plus /login/sso/callback; empty: derived from the request
	Scopes           []string            `yaml:"scopes"`             // empty: openid, profile, email
	NameClaim        string              `yaml:"name_claim"`         // empty: preferred_username
	GroupsClaim      string              `yaml:"groups_claim"`       // empty: groups
	CA               string              `yaml:"ca"`                 // PEM file with the identity provider's CA; empty: the system's CAs
	Roles            map[string][]string `yaml:"roles"`              // groups by role: viewer, operator or admin
}

// checkSurface validates the admin port's settings other than its address.
func (c *Config) checkSurface() error {
	_, err := c.ProxyNetworks()
	errs := []error{in(err, "proxies")}
	if (c.AdminTLSCert == "") != (c.AdminTLSKey == "") {
		errs = append(errs, in(errors.New("admin TLS: give both the certificate and the key, or neither to have Weir generate them"), "admin_tls_cert", "admin_tls_key"))
	}
	if c.AdminTLS == Off && c.AdminTLSCert != "" {
		errs = append(errs, in(errors.New("admin TLS is off, but a certificate is configured: give --admin-tls on, or auto"), "admin_tls"))
	}
	if c.OIDC != nil {
		errs = append(errs, in(c.OIDC.check(), "oidc"))
	}
	return all(errs...)
}

// check validates the settings without contacting the identity provider.
func (o *OIDC) check() error {
	var errs []error
	if o.Issuer == "" || o.ClientID == "" {
		errs = append(errs, errors.New("oidc: issuer and client_id are required"))
	}

	groups := 0
	for role, list := range o.Roles {
		if !slices.Contains([]string{"viewer", "operator", "admin"}, role) {
			errs = append(errs, in(fmt.Errorf("oidc: role %q must be one of viewer, operator, admin", role), below("roles", role)))
		}
		groups += len(list)
	}

	if groups == 0 {
		errs = append(errs, in(errors.New("oidc: roles names no group, so nobody could log in"), "roles"))
	}
	return all(errs...)
}
