package access

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// Protocol identifies the frontend through which a client connects.
type Protocol string

const (
	NBD   Protocol = "nbd"
	ISCSI Protocol = "iscsi"
)

// Client describes a client as a frontend sees it.
type Client struct {
	Protocol  Protocol
	Addr      netip.Addr // not valid for Unix sockets
	Process   int        // ID of the process that opened the Unix socket; otherwise 0
	Remote    string     // for display: address and port, or process
	Initiator string     // iSCSI name
	Machine   string     // machine name reported by the initiator; may be empty
	User      string     // authenticated CHAP name
	TLS       []string   // names in the verified client certificate, if any; the first is for display

	Privileged  bool // it runs on this computer, and its user could read the data anyway
	AtNode      bool // it attaches a clone that a node serves
	SocketOwner int  // ID of the process on this computer that has the TCP connection; 0 if it is not known

	Outdated bool // it attaches a volume that is outdated; see Table.checkOutdated

	Generation int        // in the name that it has asked for; see the package comment
	Device     ident.UUID // of the point or clone that it attaches; zero if its hosts are not recorded
}

// hostName returns api.AttachedHost.Name.
func (c Client) hostName() string {
	switch {
	case c.Protocol == ISCSI:
		return strings.ToLower(c.Initiator)
	case c.Addr.IsValid():
		return c.Addr.String()
	}
	return Unix
}

// Identity returns a key that is equal for all sessions of one client. See the package comment.
func (c Client) Identity() string {
	switch {
	case c.Protocol == ISCSI:
		return "iscsi " + strings.ToLower(c.Initiator)
	case c.Process > 0:
		return fmt.Sprintf("nbd unix %d", c.Process)
	}
	return fmt.Sprintf("nbd %s %q", c.Addr, c.TLS)
}

// String describes the client for messages.
func (c Client) String() string {
	switch {
	case c.Protocol == ISCSI:
		return fmt.Sprintf("initiator %s at %s", c.Initiator, c.Remote)
	case len(c.TLS) > 0:
		return fmt.Sprintf("NBD client %s at %s", c.TLS[0], c.Remote)
	}
	return "NBD client at " + c.Remote
}

// Refusal is the error for a client that may not attach. Its text is written for the user of that
// client.
type Refusal struct {
	Text string
	Busy bool // the volume is in use or reserved, so a later attempt may succeed

	Repeated bool // the client was refused for the same reason before, which has been reported
}

func (r *Refusal) Error() string { return r.Text }

func refuse(format string, args ...any) error { return &Refusal{Text: fmt.Sprintf(format, args...)} }

// check reports whether c is limited to reading. It returns a Refusal if c may not attach at all.
func (r *Rules) check(volume string, c Client) (readOnly bool, err error) {
	readOnly, err = r.match(volume, c)
	if err != nil && c.alwaysAdmitted() {
		return r.ReadOnly, nil
	}
	return readOnly, err
}

// match is check without the exception for the daemon's own clients.
func (r *Rules) match(volume string, c Client) (readOnly bool, err error) {
	switch isLocal := r.LocalOver(c.Protocol); {
	case isLocal && c.trusted():
		return r.ReadOnly, nil
	case isLocal && (r.Empty() || r.OnlyUsers()):
		return false, r.refuseStranger(volume, c)
	case !r.Allows(c.Protocol):
		return false, refuse("volume %s cannot be attached here: it has access rules, and none for this protocol; %s", volume,
			api.Step("see", "weir volume access show "+shell.Word(volume)))
	}

	readOnly = r.ReadOnly
	if len(r.Hosts) > 0 {
		ro, ok := r.host(c)
		if !ok {
			return false, refuse("volume %s cannot be attached from %s; %s", volume, c.Remote, api.Step("see", "weir volume access show "+shell.Word(volume)))
		}
		readOnly = readOnly || ro
	}

	if c.Protocol == NBD {
		ro, err := r.certificate(volume, c)
		return readOnly || ro, err
	}

	if len(r.Initiators) > 0 {
		i := slices.IndexFunc(r.Initiators, func(e Entry) bool { return strings.EqualFold(e.Name, c.Initiator) })
		if i < 0 {
			return false, refuse("volume %s cannot be attached by %s; %s", volume, c.Initiator, api.Step("see", "weir volume access show "+shell.Word(volume)))
		}
		readOnly = readOnly || r.Initiators[i].ReadOnly
	}

	if len(r.Users) > 0 {
		u, ok := r.user(c.User)
		if !ok {
			return false, refuse("volume %s cannot be attached by user %q; %s", volume, c.User, api.Step("see", "weir volume access show "+shell.Word(volume)))
		}
		readOnly = readOnly || u.ReadOnly
	}

	return readOnly, nil
}

// host finds the rule for the address of c. The longest matching prefix wins.
func (r *Rules) host(c Client) (readOnly, ok bool) {
	best := -1
	for _, e := range r.Hosts {
		if e.Name == Unix {
			if c.Process > 0 {
				return e.ReadOnly, true
			}
			continue
		}
		p, err := Prefix(e.Name)
		if err == nil && p.Contains(c.Addr.Unmap().WithZone("")) && p.Bits() > best {
			best, readOnly = p.Bits(), e.ReadOnly
		}
	}

	return readOnly, best >= 0
}

// certificate finds the rule for the certificate of c. If several of its names match, a read-write
// rule wins.
func (r *Rules) certificate(volume string, c Client) (readOnly bool, err error) {
	if len(r.TLS) == 0 {
		return false, nil
	}
	if len(c.TLS) == 0 {
		return false, refuse("volume %s requires a client certificate over TLS; %s", volume, api.Step("see", "weir volume access show "+shell.Word(volume)))
	}

	found := false
	for _, e := range r.TLS {
		if slices.Contains(c.TLS, e.Name) {
			if !e.ReadOnly {
				return false, nil
			}
			found = true
		}
	}

	if !found {
		return false, refuse("volume %s cannot be attached by %s; %s", volume, c.TLS[0], api.Step("see", "weir volume access show "+shell.Word(volume)))
	}
	return true, nil
}
