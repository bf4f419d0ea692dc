// Package initiator is a small user-space iSCSI initiator (RFC 7143). A Session uses one connection
// to one LUN of a target, LUN 0 by default, and can run many commands concurrently. `weir demo`
// reads through it, tests use it to drive targets, and it serves as a load generator. It does not
// reconnect: after a connection error every call fails.
package initiator
