package access

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/errkind"
)

// ErrRule means that a rule is invalid.
var ErrRule = errkind.Invalid.Errorf("access rule is not valid")

// Unix is the entry of Hosts that stands for the Unix sockets of this machine.
const Unix = "unix"

// everywhere and thisComputer are lists for Rules.Hosts. api.AllHosts expands to the former.
var (
	everywhere   = []string{"0.0.0.0/0", "::/0", Unix}
	thisComputer = []string{"127.0.0.0/8", "::1", Unix}
)

const (
	entriesMax   = 256 // per kind of rule
	secretMin    = 12  // bytes; RFC 7143, section 9.2.1: at least 96 bits
	secretMax    = 255
	userNameMax  = 255
	tlsNameMax   = 255
	initiatorMax = 223 // bytes of an iSCSI name (RFC 7143, section 4.2.7.1)
)

// Entry grants access to one initiator, certificate name, address or network.
type Entry struct {
	Name     string `json:"name"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// Secret is a CHAP secret. It prints as asterisks.
type Secret string

func (Secret) String() string   { return "***" }
func (Secret) GoString() string { return "***" }

// User grants access to a CHAP user.
type User struct {
	Name     string
	ReadOnly bool
	Secret   Secret
}

// Rules are the access rules of one volume. The zero value admits only trusted clients.
type Rules struct {
	Initiators []Entry
	Users      []User
	Mutual     *User // the target's credentials for mutual CHAP; ReadOnly is ignored
	TLS        []Entry
	Hosts      []Entry
	ReadOnly   bool // applies to all clients
	Sharing    bool // several clients may write
	Revision   uint64

	RequireAuth bool // a protocol that can check neither Users nor TLS is closed; false if both are empty
	Unconfirmed bool // Hosts is from Table.RecordReach, and not from an operator

	BypassConfirmed bool // an operator has turned RequireAuth off, and not an upgrade
}

// Empty reports whether the rules name nobody.
func (r *Rules) Empty() bool {
	return len(r.Initiators)+len(r.Users)+len(r.TLS)+len(r.Hosts) == 0
}

// OnlyUsers reports whether the rules name CHAP users and nothing else.
func (r *Rules) OnlyUsers() bool {
	return len(r.Users) > 0 && len(r.Initiators)+len(r.TLS)+len(r.Hosts) == 0
}

// mayBypass reports whether one protocol may be open without the credentials that the other requires.
func (r *Rules) mayBypass() bool {
	return len(r.Users)+len(r.TLS) > 0 && !r.RequireAuth && !r.OnlyUsers()
}

// LocalOver reports whether protocol d admits the trusted clients, and nobody else. That holds
// without rules. It also holds for NBD if that can check none of the rules, because no rule could
// then admit the administrator's tools without admitting hosts that lack the secret.
func (r *Rules) LocalOver(d Protocol) bool { return r.Empty() || (d == NBD && !r.Allows(NBD)) }

// Allows reports whether the volume is available over protocol d: it has no rules, or that frontend
// can check one.
func (r *Rules) Allows(d Protocol) bool {
	switch {
	case r.RequireAuth && d == ISCSI:
		return len(r.Users) > 0
	case r.RequireAuth:
		return len(r.TLS) > 0
	case r.Empty() || len(r.Hosts) > 0:
		return true
	case d == ISCSI:
		return len(r.Initiators)+len(r.Users) > 0
	}
	return len(r.TLS) > 0
}

// user finds a user by name.
func (r *Rules) user(name string) (User, bool) {
	for _, u := range r.Users {
		if u.Name == name {
			return u, true
		}
	}
	return User{}, false
}

var initiatorName = regexp.MustCompile(`^(iqn\.[0-9]{4}-[0-9]{2}\.[!-+\--~]+|eui\.[0-9a-f]{16}|naa\.([0-9a-f]{16}|[0-9a-f]{32}))$`)

// normalize converts names to their canonical form and rejects invalid rules.
func (r *Rules) normalize() error {
	r.RequireAuth = r.RequireAuth && len(r.Users)+len(r.TLS) > 0
	r.Unconfirmed = r.Unconfirmed && len(r.Hosts) > 0
	r.Hosts = expandAll(r.Hosts)
	r.BypassConfirmed = r.BypassConfirmed && r.mayBypass() && len(r.Hosts) > 0 && len(r.Hosts) < entriesMax // it is stored as a host

	errs := []error{
		api.At("initiators", entries("initiator", r.Initiators, normalInitiator)), api.At("tls", entries("TLS name", r.TLS, normalTLS)),
		api.At("hosts", entries("host", r.Hosts, normalHost)), api.At("users", r.checkUsers()),
	}
	return errors.Join(errs...)
}

// expandAll replaces api.AllHosts by the entries that it stands for. One of them that the list
// already has keeps its own permission.
func expandAll(hosts []Entry) []Entry {
	i := slices.IndexFunc(hosts, func(e Entry) bool { return e.Name == api.AllHosts })
	if i < 0 {
		return hosts
	}

	var expanded []Entry
	for _, name := range everywhere {
		if !slices.ContainsFunc(hosts, func(e Entry) bool { return e.Name == name }) {
			expanded = append(expanded, Entry{Name: name, ReadOnly: hosts[i].ReadOnly})
		}
	}
	return slices.Concat(hosts[:i], expanded, hosts[i+1:])
}

// entries normalizes the names in list in place, and rejects invalid names, duplicates and overlong
// lists.
func entries(kind string, list []Entry, normal func(string) (string, error)) error {
	if len(list) > entriesMax {
		return fmt.Errorf("%w: %d entries of kind %s, at most %d", ErrRule, len(list), kind, entriesMax)
	}

	seen := make(map[string]bool)
	for i := range list {
		name, err := normal(list[i].Name)
		if err != nil {
			return fmt.Errorf("%w: %s %.80q: %w", ErrRule, kind, list[i].Name, err)
		}
		if seen[name] {
			return fmt.Errorf("%w: %s %s is there twice", ErrRule, kind, name)
		}
		seen[name], list[i].Name = true, name
	}

	return nil
}

func normalInitiator(s string) (string, error) {
	s = strings.ToLower(s)
	if len(s) > initiatorMax || !initiatorName.MatchString(s) {
		return "", errors.New("want an iSCSI name, such as iqn.1993-08.org.debian:01:abc, eui. with 16 or naa. with 16 or 32 hexadecimal digits")
	}
	return s, nil
}

func normalTLS(s string) (string, error) {
	if !isPrintable(s, tlsNameMax) || strings.Contains(s, ",") {
		return "", fmt.Errorf("want 1 to %d printable characters without comma: the common name, a DNS name, an address or a URI of the certificate", tlsNameMax)
	}
	return s, nil
}

// normalHost accepts an address, a network, or Unix.
func normalHost(s string) (string, error) {
	if s == Unix {
		return s, nil
	}
	p, err := Prefix(s)
	if err != nil {
		return "", fmt.Errorf("want an address, a network such as 10.1.0.0/16, %s, or %s", Unix, api.AllHosts)
	}

	// The output of ip address has this form, and whoever copies it from there means one host.
	if p != p.Masked() {
		return "", fmt.Errorf("write %s for that one host, or %s for its whole network", p.Addr(), p.Masked())
	}
	if p.IsSingleIP() {
		return p.Addr().String(), nil
	}
	return p.String(), nil
}

// Prefix parses an entry of Rules.Hosts, which is an address or a network.
func Prefix(s string) (netip.Prefix, error) {
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		a = a.Unmap()
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	return netip.ParsePrefix(s)
}

func (r *Rules) checkUsers() error {
	if len(r.Users) > entriesMax {
		return fmt.Errorf("%w: %d users, at most %d", ErrRule, len(r.Users), entriesMax)
	}

	seen := make(map[string]bool)
	for _, u := range r.Users {
		if err := u.check(); err != nil {
			return err
		}
		if seen[u.Name] {
			return fmt.Errorf("%w: user %s is listed twice", ErrRule, u.Name)
		}
		seen[u.Name] = true
	}

	if r.Mutual == nil {
		return nil
	}
	if len(r.Users) == 0 {
		return fmt.Errorf("%w: mutual CHAP needs a user that initiators log in as", ErrRule)
	}

	// RFC 7143, section 9.2.1: never the same secret in both directions.
	if slices.ContainsFunc(r.Users, func(u User) bool { return u.Secret == r.Mutual.Secret }) {
		return fmt.Errorf("%w: the target's secret equals a user's secret, which would let an initiator impersonate the target", ErrRule)
	}
	return r.Mutual.check()
}

func (u User) check() error {
	if !isPrintable(u.Name, userNameMax) || strings.ContainsAny(u.Name, " ,=") {
		return fmt.Errorf("%w: user name %.80q: want 1 to %d printable characters without space, comma and equals sign", ErrRule, u.Name, userNameMax)
	}
	if len(u.Secret) < secretMin || len(u.Secret) > secretMax || !isPrintable(string(u.Secret), secretMax) {
		return fmt.Errorf("%w: the secret of user %s has %d bytes: want %d to %d printable ASCII characters (12 to 16 for Windows)",
			ErrRule, u.Name, len(u.Secret), secretMin, secretMax)
	}
	return nil
}

// isPrintable reports whether s is nonempty, printable ASCII and no longer than most.
func isPrintable(s string, most int) bool {
	if s == "" || len(s) > most {
		return false
	}
	return !strings.ContainsFunc(s, func(c rune) bool { return c < 0x20 || c > 0x7e })
}

// clone returns a deep copy of r.
func (r Rules) clone() Rules {
	r.Initiators, r.TLS, r.Hosts = slices.Clone(r.Initiators), slices.Clone(r.TLS), slices.Clone(r.Hosts)
	r.Users = slices.Clone(r.Users)
	if r.Mutual != nil {
		m := *r.Mutual
		r.Mutual = &m
	}
	return r
}
