package sso

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/login"
)

// CallbackPath is where the provider sends browsers back to.
const CallbackPath = "/login/sso/callback"

var _ login.SSO = (*Provider)(nil)

// Provider logs users in through one identity provider. It is safe for concurrent use.
type Provider struct {
	opt   Options
	flows flows

	discovery sync.Mutex
	known     *oidc.Provider // nil until discovery has succeeded
	failure   error          // the error of the last discovery
	failed    time.Time
}

// discoveryPause is the delay before a failed discovery is retried. Anybody can start a login, and
// logins wait for discovery one at a time.
const discoveryPause = 5 * time.Second

// New returns a Provider. Discovery is deferred to the first login, so that Weir can start while
// the identity provider is down.
func New(o Options) (*Provider, error) {
	if err := o.applyDefaults(); err != nil {
		return nil, err
	}
	return &Provider{opt: o}, nil
}

// Name returns the display name of the identity provider.
func (p *Provider) Name() string { return p.opt.Name }

// metadata discovers the identity provider's endpoints and keys, and caches them after the first
// success.
func (p *Provider) metadata(ctx context.Context) (*oidc.Provider, error) {
	p.discovery.Lock()
	defer p.discovery.Unlock()

	if p.known != nil {
		return p.known, nil
	}
	if p.failure != nil && p.opt.Now().Sub(p.failed) < discoveryPause {
		return nil, p.failure
	}

	// The keys are fetched again with this context's client, long after this request.
	known, err := oidc.NewProvider(oidc.ClientContext(context.WithoutCancel(ctx), p.opt.HTTP), p.opt.Issuer)
	if err != nil {
		p.failed, p.failure = p.opt.Now(), api.Advise(fmt.Errorf("%w: OpenID Connect discovery at %s has failed: %w", api.ErrUnavailable, p.opt.Issuer, err),
			"log in with a name and password, or check the identity provider")
		return nil, p.failure
	}

	p.known = known
	return known, nil
}

func (p *Provider) client(known *oidc.Provider, redirect string) *oauth2.Config {
	return &oauth2.Config{
		ClientID:     p.opt.ClientID,
		ClientSecret: p.opt.ClientSecret,
		Endpoint:     known.Endpoint(),
		RedirectURL:  redirect,
		Scopes:       p.opt.Scopes,
	}
}

// Begin sends the browser to the provider. next is where it goes after the login.
func (p *Provider) Begin(w http.ResponseWriter, r *http.Request, next string) error {
	known, err := p.metadata(r.Context())
	if err != nil {
		return err
	}

	x := flow{
		nonce:    rand.Text(),
		verifier: oauth2.GenerateVerifier(),
		next:     next,
		redirect: p.redirect(r),
		at:       p.opt.Now(),
	}

	state := rand.Text()
	p.flows.add(state, x)
	http.SetCookie(w, stateCookie(r, state))
	http.Redirect(w, r, p.client(known, x.redirect).AuthCodeURL(state, oidc.Nonce(x.nonce), oauth2.S256ChallengeOption(x.verifier)), http.StatusSeeOther)
	return nil
}

// redirect returns the configured callback URL, or else derives it from the request's Host, which
// the guard has checked.
func (p *Provider) redirect(r *http.Request) string {
	if p.opt.RedirectURL != "" {
		return p.opt.RedirectURL
	}
	scheme := "http://"
	if r.TLS != nil {
		scheme = "https://"
	}
	return scheme + r.Host + CallbackPath
}

// stateCookie binds a login to the browser that started it. An empty state clears the cookie. It
// cannot be SameSite=Strict, because it must be sent with a redirect from another site.
func stateCookie(r *http.Request, state string) *http.Cookie {
	c := &http.Cookie{
		Name:     stateName(r),
		Value:    state,
		Path:     "/",
		HttpOnly: true,
		Secure:   r.TLS != nil,
		SameSite: http.SameSiteLaxMode,
		MaxAge:   int(flowLife.Seconds()),
	}

	if state == "" {
		c.MaxAge = -1
	}
	return c
}

func stateName(r *http.Request) string { return login.CookieName(r) + "-login" }

// Finish completes a login and returns the user and the page to continue to. It returns
// api.ErrUnauthorized if the login failed, and api.ErrForbidden if the user has no role.
func (p *Provider) Finish(w http.ResponseWriter, r *http.Request) (name string, role auth.Role, next string, err error) {
	http.SetCookie(w, stateCookie(r, ""))
	q := r.URL.Query()
	state := q.Get("state")
	k, err := r.Cookie(stateName(r))
	if err != nil || state == "" || subtle.ConstantTimeCompare([]byte(k.Value), []byte(state)) != 1 {
		return "", "", "", again("this login was not started in this browser")
	}

	x, ok := p.flows.take(state, p.opt.Now())
	if !ok {
		return "", "", "", again("this login has expired or was already completed")
	}
	if e := q.Get("error"); e != "" {
		return "", "", "", again(fmt.Sprintf("%s says: %.100q %.200q", p.opt.Name, e, q.Get("error_description")))
	}
	if iss := q.Get("iss"); iss != "" && iss != p.opt.Issuer { // RFC 9207
		return "", "", "", again(fmt.Sprintf("the response comes from %.200q", iss))
	}

	c, err := p.exchange(r.Context(), x, q.Get("code"))
	if err != nil {
		return "", "", "", err
	}

	role = p.opt.roleOf(c.groups)
	if role == "" {
		return "", "", "", api.Advise(fmt.Errorf("%w: %s is in no group that may log in here", api.ErrForbidden, c.name),
			"an administrator can give a group a role with the setting oidc.roles")
	}

	return c.name, role, x.next, nil
}

func again(why string) error {
	return api.Advise(fmt.Errorf("%w: %s", api.ErrUnauthorized, why), "log in again")
}

// claims is what the identity provider asserts about a user.
type claims struct {
	name   string
	groups []string
}

// exchange turns a code into claims.
func (p *Provider) exchange(ctx context.Context, x flow, code string) (claims, error) {
	known, err := p.metadata(ctx)
	if err != nil {
		return claims{}, err
	}

	ctx = oidc.ClientContext(ctx, p.opt.HTTP)
	conf := p.client(known, x.redirect)
	token, err := conf.Exchange(ctx, code, oauth2.VerifierOption(x.verifier))
	if err != nil {
		return claims{}, fmt.Errorf("%w: %s has rejected the authorization code: %w", api.ErrUnauthorized, p.opt.Name, err)
	}

	raw, _ := token.Extra("id_token").(string)
	id, err := known.Verifier(&oidc.Config{ClientID: p.opt.ClientID, Now: p.opt.Now}).Verify(ctx, raw)
	if err != nil {
		return claims{}, fmt.Errorf("%w: the identity is not valid: %w", api.ErrUnauthorized, err)
	}
	if subtle.ConstantTimeCompare([]byte(id.Nonce), []byte(x.nonce)) != 1 {
		return claims{}, fmt.Errorf("%w: the identity belongs to another login", api.ErrUnauthorized)
	}

	all := make(map[string]json.RawMessage)
	if err := id.Claims(&all); err != nil {
		return claims{}, fmt.Errorf("%w: the identity is not valid: %w", api.ErrUnauthorized, err)
	}

	if all[p.opt.GroupsClaim] == nil || all[p.opt.NameClaim] == nil {
		if err := p.addUserInfo(ctx, known, conf.TokenSource(ctx, token), id.Subject, all); err != nil {
			return claims{}, err
		}
	}

	return p.read(all, id.Subject), nil
}

// addUserInfo fills in the claims that the ID token lacks from the userinfo endpoint.
func (p *Provider) addUserInfo(ctx context.Context, known *oidc.Provider, source oauth2.TokenSource, subject string, all map[string]json.RawMessage) error {
	if known.UserInfoEndpoint() == "" {
		return nil
	}

	info, err := known.UserInfo(ctx, source)
	if err != nil {
		return fmt.Errorf("%w: the user information from %s cannot be read: %w", api.ErrUnauthorized, p.opt.Name, err)
	}

	more := make(map[string]json.RawMessage)
	if err := info.Claims(&more); err != nil || info.Subject != subject { // OpenID Connect Core 1.0 section 5.3.2
		return fmt.Errorf("%w: %s returned data about another user", api.ErrUnauthorized, p.opt.Name)
	}

	for k, v := range more {
		if all[k] == nil {
			all[k] = v
		}
	}

	return nil
}

// read extracts the name and groups from the claims. The groups claim may be a list or a single
// string.
func (p *Provider) read(all map[string]json.RawMessage, subject string) claims {
	var name, one string
	var c claims
	if json.Unmarshal(all[p.opt.NameClaim], &name) != nil || name == "" {
		name = subject
	}

	c.name = cleanName(name)
	if json.Unmarshal(all[p.opt.GroupsClaim], &c.groups) != nil {
		c.groups = nil
		if json.Unmarshal(all[p.opt.GroupsClaim], &one) == nil && one != "" {
			c.groups = []string{one}
		}
	}

	return c
}
