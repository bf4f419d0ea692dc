package api

import (
	"crypto/rand"
	"fmt"
	"strings"
	"time"
)

// Access says who may attach a volume. If it has no entries, only privileged clients on the daemon's
// computer may. A client must match every kind of entry that its protocol can check. If a protocol
// can check none of the kinds that are set, the volume is closed to that protocol.
type Access struct {
	Hosts      []AccessEntry `json:"hosts" request:"optional" doc:"addresses and networks, unix for the Unix sockets, or in a request all for everybody; NBD and iSCSI"`
	Initiators []AccessEntry `json:"initiators" request:"optional" doc:"iSCSI names; iSCSI"`
	Users      []AccessUser  `json:"users" request:"optional" doc:"CHAP names; iSCSI"`
	Mutual     *AccessUser   `json:"mutual,omitempty" doc:"the target's own name and secret, for mutual CHAP; a request that names users without it removes it"`
	TLS        []AccessEntry `json:"tls" request:"optional" doc:"names in client certificates; NBD"`
	ReadOnly   bool          `json:"read_only" request:"optional" doc:"nobody may write"`
	Sharing    bool          `json:"sharing" request:"optional" doc:"several clients may write at a time"`
	Revision   uint64        `json:"revision" request:"optional" doc:"increases with each change; in a request, it must be the current revision or 0"`
	LocalOnly  bool          `json:"local_only,omitempty" doc:"other computers and users are refused, because the volume has no rules; ignored in a request"`

	RequireAuth *bool `json:"require_auth,omitempty" doc:"if there are users or tls entries, a protocol that can check neither is closed; absent in a request: true, unless the volume already has such entries without it"`
	Unconfirmed bool  `json:"unconfirmed,omitempty" doc:"the upgrade has set the hosts, because the volume was open; a request that names hosts without this field confirms them"`

	KeepSessions *bool `json:"keep_sessions,omitempty" doc:"in a request: refuse a change that would disconnect a client, and name those clients"`

	Protocols []ProtocolAccess `json:"protocols,omitempty" doc:"the effect of the rules on each protocol; ignored in a request"`
	Warning   string           `json:"warning,omitempty" doc:"one protocol admits hosts without the authentication that the other one requires; ignored in a request"`
}

// AllHosts, as an entry of the hosts in a request, stands for all addresses and the Unix sockets.
const AllHosts = "all"

// AccessEntry allows one name.
type AccessEntry struct {
	Name     string `json:"name"`
	ReadOnly bool   `json:"read_only,omitempty" doc:"may not write"`
}

// AccessUser is a CHAP user.
type AccessUser struct {
	Name     string `json:"name"`
	ReadOnly bool   `json:"read_only,omitempty" doc:"may not write"`
	Secret   string `json:"secret,omitempty" doc:"12 to 255 printable characters; never returned; a user keeps its secret when it is absent"`
}

// NewCHAPSecret returns a secret with 80 random bits in 16 characters, the most that Windows accepts.
func NewCHAPSecret() string { return rand.Text()[:16] }

// String hides the secret.
func (u AccessUser) String() string { return u.Name }

// GoString hides the secret.
func (u AccessUser) GoString() string { return u.Name }

// Session is one client of a volume: an NBD connection or an iSCSI session.
type Session struct {
	ID           string    `json:"id"`
	Door         string    `json:"door" enum:"nbd,iscsi"`
	Remote       string    `json:"remote" doc:"address and port, or unix: and the process at a Unix socket"`
	Name         string    `json:"name,omitempty" doc:"initiator name, or first name in the client certificate"`
	User         string    `json:"user,omitempty" doc:"CHAP name"`
	TLS          bool      `json:"tls,omitempty"`
	Volume       string    `json:"volume" doc:"VOLUME, or VOLUME@POINT"`
	ReadOnly     bool      `json:"read_only"`
	Since        time.Time `json:"since"`
	Commands     uint64    `json:"commands"`
	ReadBytes    uint64    `json:"read_bytes"`
	WrittenBytes uint64    `json:"written_bytes"`
	InFlight     int       `json:"in_flight" doc:"commands being carried out; at the NBD server those that arrived together count as one"`
	Warning      string    `json:"warning,omitempty" doc:"the group is in mode sync, but this client writes without flushing"`
}

// AttachedHost is a host that may have cached data of a volume.
type AttachedHost struct {
	Volume   string    `json:"volume"`
	Protocol string    `json:"protocol" enum:"nbd,iscsi"`
	Name     string    `json:"name" doc:"initiator name; for NBD, the address, or unix"`
	Remote   string    `json:"remote" doc:"address and port, or unix: and the process at a Unix socket"`
	Since    time.Time `json:"since" doc:"when it attached the volume"`
	Session  string    `json:"session,omitempty" doc:"absent if the host was disconnected without a logout, and may reconnect by itself"`
}

// String describes the host for messages.
func (h AttachedHost) String() string {
	who := "NBD client at " + h.Remote
	if h.Protocol == ProtocolISCSI {
		who = "initiator " + h.Name + " at " + h.Remote
	}
	if h.Session == "" {
		return who + " (disconnected without a logout)"
	}
	return who + " (session " + h.Session + ")"
}

// DescribeHosts returns a sentence that names the first few of hosts, with their volumes.
func DescribeHosts(hosts []AttachedHost) string {
	const namedMax = 8
	var parts []string
	for _, h := range hosts[:min(len(hosts), namedMax)] {
		parts = append(parts, fmt.Sprintf("volume %s is attached by %s", h.Volume, h))
	}
	if len(hosts) > namedMax {
		parts = append(parts, fmt.Sprintf("and %d more", len(hosts)-namedMax))
	}
	return strings.Join(parts, "; ")
}

// ForgetHostsRequest states that disconnected hosts have been restarted, or have unmounted a
// volume.
type ForgetHostsRequest struct {
	Volume string `path:"volume"`
	Host   string `query:"host" doc:"the name of one host; absent: all disconnected hosts of the volume"`
}

// ForgottenHosts is the result of a ForgetHostsRequest.
type ForgottenHosts struct {
	Hosts []AttachedHost `json:"hosts"`
}
