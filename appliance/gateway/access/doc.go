// Package access decides which clients may attach a volume, and enforces that decision while they
// are attached.
//
// # Rules
//
// A volume without rules is closed: it admits only trusted clients, which are on this computer and
// could read the data anyway. There are four kinds of rules. A client must satisfy each kind that
// is set and that its frontend can check:
//
//	hosts       addresses and networks; both frontends. "unix" stands for the local Unix sockets
//	initiators  iSCSI names; iSCSI
//	users       CHAP names and secrets; iSCSI
//	tls         names in client certificates; NBD
//
// A frontend that can check none of a volume's rules refuses all hosts; see Rules.LocalOver and
// Client.alwaysAdmitted for the clients on this computer. Each rule grants read-write or read-only
// access. If any kind of rule grants a client only read access, the client is read-only.
//
// # Upgrade
//
// Up to release 0.8.0, a volume without rules was open. Table.RecordReach gives such a volume a rule
// with the same effect, which stays unconfirmed until an operator sets the hosts.
//
// # Sessions
//
// Each NBD connection and each iSCSI session has a Session. Unless the volume is shared, all
// writable sessions must belong to one client, and a second writer is refused. A client is one
// iSCSI initiator name, one address and certificate at the NBD server's TCP ports, or one process
// at its Unix sockets. Multiple connections and paths of a client therefore do not conflict, and a
// client that reconnects need not wait for its old session to end. A second writer waits a few
// seconds before it is refused, in case the first is just disconnecting.
//
// An initiator counts as a writer only from its first write until its logout, because ESXi and some
// Linux systems log in to every target that they have discovered. See Session.ClaimWrite.
//
// When the rules change, sessions that they no longer allow in their current form are disconnected.
//
// # Guard
//
// A host that has a volume mounted caches its content, and keeps that cache when it reconnects. The
// table therefore records each host from its login until its logout, durably. A client that has
// only read may also just close its connection. Otherwise a host leaves the record only if its
// process on this computer has ended, or through Table.Forget. Table.Guard refuses to replace a
// volume's content while a host is connected.
//
// # Stale hosts
//
// A returning host is admitted only if its content is known to be continuous. Otherwise it is stale.
// A host in the record is continuous until the volume changes without it: through MarkStale, or
// through another writer of a volume that is not shared. Other hosts are new, but only as long as
// the record is complete.
//
// Nothing in a login shows whether a host has dropped its cache, except the name that it asks for. A
// volume's export and target names therefore have a generation, which is 0 at first. A stale host is
// refused under the generations that it may know, and the printed steps use a higher one. The names
// of points and clones have no generation, so their stale hosts need Table.Forget.
//
// The record lives in the data directory, and the nodes keep a copy for the volume's next gateway;
// see HostList. A gateway that cannot know whether its record is complete closes the generations that
// were in use; see CloseNames. Only a program that has provably started since then may still use them.
//
// # Copies
//
// A cluster node has its own Table for the clones that it serves, with copies of the gateways'
// rules. See OpenCopy and Table.StoreAndCopy. It also keeps the rules and settings of each group for its
// next gateway; see Table.StoreGroup and Table.Adopt.
//
// # Secrets
//
// CHAP (RFC 1994) needs the plain secret on both sides, so a hash is not enough. The rules file
// holds the secrets encrypted with AES-256-GCM, and the key is in a separate file with mode 0600. A
// copy of the rules file alone, in a backup or a support bundle, reveals no secrets. A copy of the
// whole directory does.
package access
