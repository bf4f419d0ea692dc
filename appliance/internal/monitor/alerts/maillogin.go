package alerts

import (
	"context"
	"errors"
	"fmt"
	"net/smtp"
	"slices"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/textfile"
)

// login authenticates to a mail server with a mechanism that the server offers (RFC 4954).
func (s *mailer) login(ctx context.Context, c *smtp.Client, host string) (err error) {
	conf := s.conf
	if conf.User == "" {
		return nil
	}

	read := textfile.ReadPassword
	if conf.OAuth != (config.OAuth{}) {
		read = textfile.ReadToken
	}

	secret := s.password
	if conf.PasswordFile != "" {
		if secret, err = read(conf.PasswordFile); err != nil {
			return fmt.Errorf("password: %w", err)
		}
	}

	_, list := c.Extension("AUTH")
	offered := strings.Fields(strings.ToUpper(list))
	switch {
	case conf.OAuth != config.OAuth{}:
		token, err := accessToken(ctx, conf, secret)
		if err != nil {
			return fmt.Errorf("token: %w", err)
		}
		// A server that rejects the token sends the reason as a challenge, and expects an empty
		// line before its final reply.
		return c.Auth(&mechanism{
			name:    "XOAUTH2",
			first:   "user=" + conf.User + "\x01auth=Bearer " + token + "\x01\x01",
			answers: []string{""},
		})
	case slices.Contains(offered, "LOGIN") && !slices.Contains(offered, "PLAIN"):
		err = c.Auth(&mechanism{name: "LOGIN", answers: []string{conf.User, secret}})
	default:
		err = c.Auth(smtp.PlainAuth("", conf.User, secret, host))
	}

	if caveat := textfile.Caveat(secret); permanent(err) && caveat != "" && conf.PasswordFile != "" {
		return fmt.Errorf("%w; in %s, %s", err, conf.PasswordFile, caveat)
	}
	if permanent(err) && slices.Contains(offered, "XOAUTH2") {
		return fmt.Errorf("%w; if the service does not accept passwords, set oauth", err)
	}
	return err
}

// accessToken fetches a token for one login (RFC 6749, section 4.4). Alerts are too rare to make
// caching worthwhile.
func accessToken(ctx context.Context, conf config.SMTP, secret string) (string, error) {
	trusted, err := trust(conf.CAFile)
	if err != nil {
		return "", err
	}

	client := clientcredentials.Config{
		TokenURL:     conf.OAuth.TokenURL,
		ClientID:     conf.OAuth.ClientID,
		ClientSecret: secret,
		Scopes:       strings.Fields(conf.OAuth.Scope),
		AuthStyle:    oauth2.AuthStyleInParams,
	}

	token, err := client.Token(context.WithValue(ctx, oauth2.HTTPClient, httpClient(trusted)))
	if err != nil {
		return "", err
	}
	return token.AccessToken, nil
}

// mechanism is a SASL mechanism whose responses do not depend on the server's challenges.
type mechanism struct {
	name, first string
	answers     []string
}

// Start implements smtp.Auth.
func (m *mechanism) Start(server *smtp.ServerInfo) (string, []byte, error) {
	if !server.TLS {
		return "", nil, errors.New("no secret is sent without TLS")
	}
	return m.name, []byte(m.first), nil
}

// Next implements smtp.Auth.
func (m *mechanism) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(m.answers) == 0 {
		return nil, fmt.Errorf("the server asks for more than %s has", m.name)
	}
	answer := m.answers[0]
	m.answers = m.answers[1:]
	return []byte(answer), nil
}
