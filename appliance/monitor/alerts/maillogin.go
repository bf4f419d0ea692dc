package alerts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/wneessen/go-mail/smtp"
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
		return c.Auth(smtp.XOAuth2Auth(conf.User, token))
	case slices.Contains(offered, "LOGIN") && !slices.Contains(offered, "PLAIN"):
		err = c.Auth(smtp.LoginAuth(conf.User, secret, host, false))
	default:
		err = c.Auth(smtp.PlainAuth("", conf.User, secret, host, false))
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
