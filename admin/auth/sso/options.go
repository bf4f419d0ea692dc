package sso

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/auth"
)

// Options of a Provider.
type Options struct {
	Name         string // shown on the login page; required
	Issuer       string // URL; https, or http on loopback; required
	ClientID     string // required
	ClientSecret string // empty for a public client
	RedirectURL  string // the callback URL; if empty, it is derived from the browser's request
	Scopes       []string
	NameClaim    string
	GroupsClaim  string
	Roles        map[auth.Role][]string // groups of each role; required
	HTTP         *http.Client           // client for requests to the identity provider; required
	Now          func() time.Time       // the clock; time.Now when nil
}

// The defaults of Options.
var defaultScopes = []string{"openid", "profile", "email"}

const (
	defaultNameClaim   = "preferred_username"
	defaultGroupsClaim = "groups"
)

// applyDefaults sets the defaults and validates the options.
func (o *Options) applyDefaults() error {
	if o.Name == "" {
		o.Name = "your organization"
	}
	if o.NameClaim == "" {
		o.NameClaim = defaultNameClaim
	}
	if o.GroupsClaim == "" {
		o.GroupsClaim = defaultGroupsClaim
	}
	if len(o.Scopes) == 0 {
		o.Scopes = defaultScopes
	}
	if o.Now == nil {
		o.Now = time.Now
	}

	errs := []error{checkURL("issuer", o.Issuer)}
	if o.RedirectURL != "" {
		errs = append(errs, checkURL("redirect URL", o.RedirectURL))
	}
	if o.ClientID == "" || o.HTTP == nil {
		errs = append(errs, errors.New("no client ID"))
	}

	groups := 0
	for r, list := range o.Roles {
		if !r.May(auth.Viewer) {
			errs = append(errs, fmt.Errorf("role %q must be one of viewer, operator, admin", r))
		}
		groups += len(list)
	}

	if groups == 0 {
		errs = append(errs, errors.New("no group has a role, so nobody could log in"))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("login by OpenID Connect: %w", err)
	}
	return nil
}

// checkURL refuses a URL that would send tokens over the network in clear text.
func checkURL(what, s string) error {
	u, err := url.Parse(s)
	if err != nil || u.Host == "" || u.Fragment != "" || u.RawQuery != "" {
		return fmt.Errorf("%s %q is not a URL", what, s)
	}
	ip := net.ParseIP(u.Hostname())
	local := u.Hostname() == "localhost" || ip != nil && ip.IsLoopback()
	if u.Scheme != "https" && (u.Scheme != "http" || !local) {
		return fmt.Errorf("%s %q: want https", what, s)
	}
	return nil
}

// roleOf returns the highest role that any of the groups has, or "" if none has one.
func (o *Options) roleOf(groups []string) (role auth.Role) {
	for _, r := range auth.Roles {
		for _, g := range o.Roles[r] {
			for _, have := range groups {
				if g == have {
					role = r
				}
			}
		}
	}
	return role
}

// cleanName makes a name from the identity provider safe for logs and pages, and distinct from the
// names of local users.
func cleanName(s string) string {
	s = strings.Map(func(r rune) rune {
		if r <= ' ' || r == 0x7f || r > 0xffff || r == 0xfffd || r >= 0x80 && r < 0xa0 || r >= 0x200b && r <= 0x202e || r >= 0x2060 && r <= 0x206f {
			return -1
		}
		return r
	}, s)
	if r := []rune(s); len(r) > nameMax {
		s = string(r[:nameMax])
	}
	return "sso:" + s
}

const nameMax = 64
