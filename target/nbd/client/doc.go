// Package client is a small NBD client: fixed newstyle negotiation, simple and structured replies,
// base:allocation, TLS, any number of requests in flight. It says what the server answered and hides nothing; retries and
// reconnects are the caller's. Imports and disks read and write through it, and the tests drive the NBD server with it.
//
// The protocol is that of https://github.com/NetworkBlockDevice/nbd/blob/master/doc/proto.md.
package client
