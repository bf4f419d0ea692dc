package firstboot

import (
	"context"
	"errors"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/target/textfile"
)

// Origin says how a client has reached the appliance.
type Origin struct {
	Host     string // the request's Host header
	LocalIP  string // the appliance's end of the connection
	RemoteIP string // the client's end
}

func (o Origin) name() string { return strings.ToLower((&url.URL{Host: o.Host}).Hostname()) }

// Plan is a set-up request that has passed all checks that need no change to a disk.
type Plan struct {
	api.SetupRequest
	Address   string // the IP address at which the client reaches the appliance after the set-up
	APITokens bool   // the result includes API tokens

	origin Origin
	token  *enroll.Token // nil if none was given
}

// Moves reports whether the set-up removes the address that the client has used.
func (p *Plan) Moves() bool { return p.Address != p.origin.LocalIP }

// memberName matches the host names that are also valid in a certificate.
var memberName = regexp.MustCompile(`^[a-z0-9]([a-z0-9.-]{0,61}[a-z0-9])?$`)

// tokenRoles has the choices that need a join token.
var tokenRoles = map[api.ApplianceRole]certs.Role{api.ApplianceGateway: certs.Gateway, api.ApplianceNode: certs.Node}

const tokenAdvice = "create a token in the standby site's console, under Storage, Cluster"

var errNoToken = refuse("join_token", "this role needs a join token; %s", tokenAdvice)

// Plan checks a request. It also gives the cards their new static addresses, in addition to the
// present ones, and it sets the clock, because the time in the request becomes outdated.
func (a *Activation) Plan(ctx context.Context, in api.SetupRequest, origin Origin) (*Plan, error) {
	m := a.Machine
	if m.UnconfiguredReason() == "" {
		return nil, ErrIsSetUp
	}

	p := &Plan{SetupRequest: in, origin: origin}
	p.Hostname = strings.ToLower(p.Hostname)
	if err := p.check(); err != nil {
		return nil, err
	}

	d, err := m.chosenDisk(p.DataDisk)
	if err != nil {
		return nil, err
	}
	if p.lacksToken() && !d.HasData {
		return nil, errNoToken
	}
	if len(p.Cards) == 0 {
		p.Cards = m.Cards()
	}

	p.Cards, err = m.resolveCards(p.Cards)
	if err != nil {
		return nil, err
	}
	if !m.canReach(p.Cards, origin.RemoteIP) { // the route from DHCP would hide this while the new address is tried
		return nil, refuse("cards", "without a router, the appliance could not respond to your address %s", origin.RemoteIP)
	}

	p.Address, err = a.nextAddress(p.Cards, origin.LocalIP)
	if err != nil {
		return nil, err
	}

	if !p.Time.IsZero() && !m.synchronized() {
		if err := m.SetClock(ctx, p.Time); err != nil {
			return nil, err
		}
	}

	return p, a.addAddresses(ctx, p.Cards, origin.LocalIP)
}

func (p *Plan) lacksToken() bool { return tokenRoles[p.Role] != "" && p.token == nil }

func (p *Plan) check() error {
	if servicesOf[p.Role] == nil {
		return refuse("role", "choose a role: standby, gateway, node or trial")
	}
	if p.Hostname != "" && !memberName.MatchString(p.Hostname) {
		return refuse("hostname", "a name has up to 63 letters, digits, dots and dashes, and begins and ends with a letter or digit")
	}
	if err := auth.CheckPassword(AdminUser, p.Password); err != nil {
		return api.At("password", err)
	}
	if p.Advertise != "" && !isPeerAddress(withPort(p.Advertise, DefaultPorts.Node)) {
		return refuse("advertise", "%q is not a HOST or HOST:PORT to which another computer can connect", p.Advertise)
	}
	if err := checkTimeServers(p.TimeServers); err != nil {
		return err
	}

	text, err := textfile.Token([]byte(p.JoinToken))
	if errors.Is(err, textfile.ErrEmpty) {
		return nil
	}
	if err != nil {
		return refuse("join_token", "this is not one join token: %w; copy only the token", err)
	}

	want, joins := tokenRoles[p.Role]
	if !joins {
		return refuse("join_token", "only a gateway or a further node takes a join token")
	}

	t, err := enroll.Parse(text)
	if err != nil {
		return refuse("join_token", "this is %w; copy the whole token again", err)
	}
	if t.Role != string(want) {
		return refuse("join_token", "this token admits a %s, and not a %s; %s", t.Role, want, tokenAdvice)
	}

	p.token = &t
	return nil
}

func isPeerAddress(address string) bool {
	host, port, _ := net.SplitHostPort(address)
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
		return false
	}
	if ip := net.ParseIP(host); ip != nil {
		return !ip.IsUnspecified()
	}
	return hostname.MatchString(host)
}

func hasStatic(cards []api.NetworkCard, ip string) bool {
	return slices.ContainsFunc(cards, func(card api.NetworkCard) bool { return staticIP(card) == ip })
}
