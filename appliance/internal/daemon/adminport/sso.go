package adminport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/auth/sso"
	weblogin "github.com/weirstor/weir/admin/login"
	"github.com/weirstor/weir/target/textfile"
)

// identitiesTimeout bounds one request to the identity provider.
const identitiesTimeout = 15 * time.Second

// identities returns the configured OpenID Connect provider, or nil if there is none.
func (s *Port) identities() (weblogin.SSO, error) {
	o := s.proc.Config.OIDC
	if o == nil {
		return nil, nil
	}

	secret := ""
	if o.ClientSecretFile != "" {
		var err error
		if secret, err = textfile.ReadToken(o.ClientSecretFile); err != nil && !errors.Is(err, textfile.ErrEmpty) { // a public client has none
			return nil, fmt.Errorf("%w: secret for the identity provider: %w", api.ErrInvalid, err)
		}
	}

	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CA != "" {
		b, err := textfile.Read(o.CA)
		if err != nil {
			return nil, fmt.Errorf("%w: certificate authority of the identity provider: %w", api.ErrInvalid, err)
		}
		conf.RootCAs = x509.NewCertPool()
		if !conf.RootCAs.AppendCertsFromPEM(b) {
			return nil, fmt.Errorf("%w: certificate authority of the identity provider: no certificate in %s", api.ErrInvalid, o.CA)
		}
	}

	transport := &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		TLSClientConfig:   conf,
		IdleConnTimeout:   30 * time.Second,
		ForceAttemptHTTP2: true,
	}

	s.proc.Closers.Add("provider of identities", func() error {
		transport.CloseIdleConnections()
		return nil
	})

	roles := make(map[auth.Role][]string)
	for r, groups := range o.Roles {
		roles[auth.Role(r)] = groups
	}

	p, err := sso.New(sso.Options{
		Name:         o.Name,
		Issuer:       o.Issuer,
		ClientID:     o.ClientID,
		ClientSecret: secret,
		RedirectURL:  o.RedirectURL,
		Scopes:       o.Scopes,
		NameClaim:    o.NameClaim,
		GroupsClaim:  o.GroupsClaim,
		Roles:        roles,
		HTTP:         &http.Client{Transport: transport, Timeout: identitiesTimeout},
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	return p, nil
}
