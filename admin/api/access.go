package api

import "time"

// Access says who may attach a volume. If it has no entries, everybody may. A client must match every kind of entry that its
// protocol can check. If a protocol can check none of the kinds that are set, the volume is closed to that protocol.
type Access struct {
	Hosts      []AccessEntry `json:"hosts" doc:"addresses and networks, and unix for the Unix sockets; NBD and iSCSI"`
	Initiators []AccessEntry `json:"initiators" doc:"iSCSI names; iSCSI"`
	Users      []AccessUser  `json:"users" doc:"CHAP names; iSCSI"`
	Mutual     *AccessUser   `json:"mutual,omitempty" doc:"the target's own name and secret, for mutual CHAP"`
	TLS        []AccessEntry `json:"tls" doc:"names in client certificates; NBD"`
	ReadOnly   bool          `json:"read_only" doc:"nobody may write"`
	Sharing    bool          `json:"sharing" doc:"several clients may write at a time"`
	Revision   uint64        `json:"revision" doc:"increases with each change; in a request, it must be the current revision or 0"`
	LocalOnly  bool          `json:"local_only,omitempty" doc:"the copy of a protected machine has no rules, so other computers are refused; ignored in a request"`
}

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
}
